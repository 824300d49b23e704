// A scenario that is still being assembled: a file, and the values that flags, --set, defaults and
// searches lay over it. Each value knows its origin. Whatever decides by a field asks the draft, so
// that it makes no difference where the field was given, or how it was spelled.
//
//   Draft job("gpt3-175b-1024xa100", library, {"plan.tp=4"});
//   job.get("plan.tp");           // "4"
//   job.get("training.seq_len");  // "2048", from the file
//   job.set("plan.pp", "8");
//
// written_out.h turns a draft into one JSON document.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/json_document.h"

namespace stepcast {

struct Library;

/// Overrides as text, each in the "path=value" syntax of --set.
using Changes = std::vector<std::string>;

/// Where a value comes from. Those from kFlag on are called "given".
enum class ValueOrigin : std::uint8_t {
  kFile,
  kReader,   ///< a default that the scenario's reader applies itself, so it is not written
  kDefault,  ///< a rule, such as "fine-tuning uses Transformers"
  kFlag,
  kSet,      ///< --set, which also carries the dicts of Python and the fields of the web page
  kProgram,  ///< a search, a measured run, or a field that was cleared because it is outdated
};

/// The new value of one field.
struct Override {
  /// Parses "path=value". Throws Error(kUsage) if `change` names no field.
  explicit Override(std::string_view change, ValueOrigin from = ValueOrigin::kProgram);

  /// The keys from the scenario down to the field, joined by points. "topology.wan[0].latency" has
  /// the path "topology.wan.0.latency", and "stack.per_step" has "stack.costs.per_step".
  std::string path;
  /// JSON, or a string without its quotes. A count such as "8k" is a plain number, and "null"
  /// removes the field.
  std::string value;
  ValueOrigin origin;
  /// For a default that the user is told about: the flag that sets its field, or "--set".
  std::string option;

  /// Returns whether this overrides the field `outer` or a field inside it.
  bool is_within(std::string_view outer) const { return path == outer || is_inside(outer); }
  bool is_inside(std::string_view outer) const;
  /// Returns the first key of the path, such as "plan".
  std::string section() const { return path.substr(0, path.find('.')); }
  std::string text() const { return path + "=" + value; }
};

/// Copies share the parsed file. The draft does not look into other files: with "topology=h100", it
/// knows no value of "topology.node.gpus". Names and values are validated only by loading.
class Draft {
 public:
  Draft() = default;
  /// Creates a draft without a file.
  explicit Draft(const Changes& changes, ValueOrigin origin = ValueOrigin::kProgram);
  Draft(std::string scenario, const Library& library, const Changes& changes = {});

  /// Lays the overrides over `scenario`: a name, a path, JSON text, or "" for no file. Throws the
  /// errors of open_own_or_named().
  void open(std::string scenario, const Library& library);
  /// Returns the argument of open().
  const std::string& name() const { return name_; }
  /// Returns the root of the file, whose values know their positions, or an empty object.
  JsonValue file() const;

  /// Returns the value of the field `path`, or nothing if it is unset or removed. A string has no
  /// quotes. A list or an object lacks the overrides of the fields inside it.
  std::optional<std::string> get(const std::string& path) const;
  /// Returns the value of `path` if it is a positive integer, and `otherwise` if not.
  std::int64_t count(const std::string& path, std::int64_t otherwise) const;
  /// Returns whether the field `path`, or one inside it, has a value.
  bool has(const std::string& path) const;
  /// Returns where the value of `path`, or the null that removes it, comes from.
  std::optional<ValueOrigin> origin(const std::string& path) const;
  /// Returns the file's own value of `path`, unless an object around it is overridden.
  std::optional<JsonValue> stated(const std::string& path) const;

  /// Returns whether `path` is given a value or removed, be it as a member of an object.
  bool is_given(const std::string& path) const { return origin(path) >= ValueOrigin::kFlag; }
  /// Returns whether the field `path`, or one inside it, is given a value other than null.
  bool gives(const std::string& path) const;
  /// Returns whether the field `path`, or one inside it, has an override of any origin.
  bool touches(std::string_view path) const;
  /// Returns whether an override has one of `paths` as its own path. They are separated by spaces,
  /// and a "*" in one matches any text.
  bool names(std::string_view paths) const;

  /// Overrides a field. The last value of a path counts, and a field beats an object around it, in
  /// either order. A null also removes the overrides inside its field, and an object that is
  /// removed and then given a field starts empty.
  void set(Override change);
  void set(const std::string& path, const std::string& value,
           ValueOrigin origin = ValueOrigin::kProgram);
  void set(const Changes& changes, ValueOrigin origin = ValueOrigin::kProgram);
  /// Gives `path` the default `value`, unless the user has decided about that field. `option`
  /// becomes Override::option.
  void assume(const std::string& path, const std::string& value, std::string_view option = "",
              ValueOrigin origin = ValueOrigin::kDefault);
  /// Sets an integer default, and returns the value that counts: the user's or the default.
  std::int64_t assume(const std::string& path, std::int64_t value, std::string_view option = "");
  /// Takes back the overrides of the field `path` and of those inside it.
  void reset(std::string_view path);
  template <typename Predicate>
  void reset_if(Predicate is_taken_back) {
    std::erase_if(overrides_, is_taken_back);
  }

  /// Returns the overrides: first the defaults, then the given values.
  const std::vector<Override>& overrides() const { return overrides_; }
  /// Returns the text of the overrides that are written, for the functions that load a scenario.
  Changes changes() const;

 private:
  const Override* override_around(std::string_view path) const;

  std::string name_;
  std::optional<JsonValue> file_;
  std::vector<Override> overrides_;
};

/// Returns the number of GPUs in `text`, such as "1k", or 0 if it is no positive integer.
std::int64_t gpu_count_in(const std::string& text);

}  // namespace stepcast
