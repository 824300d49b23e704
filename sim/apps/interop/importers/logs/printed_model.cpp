#include "sim/apps/interop/importers/logs/printed_model.h"

#include <algorithm>
#include <vector>

#include "sim/apps/interop/importers/logs/torchtitan_model.h"
#include "sim/base/json_document.h"
#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

/// Extracts the checkpoint name from the path of a config.json. Handles both ordinary folders and
/// Hugging Face cache paths ("models--ORG--NAME").
std::string checkpoint_of_config(std::string_view path) {
  std::vector<std::string> parts = split_at(path, "/\\ ");
  for (const std::string& part : parts)
    if (part.starts_with("models--")) return part.substr(part.rfind("--") + 2);
  return parts.size() > 1 && parts.back() == "config.json" ? parts[parts.size() - 2] : "";
}

/// Replaces Infinity and NaN, which Python writes but JSON forbids, with null.
std::string with_finite_numbers(std::string_view row) {
  const std::size_t end = row.size() - (row.ends_with(',') ? 1 : 0);
  for (const std::string_view word : {"-Infinity", "Infinity", "NaN"})
    if (row.substr(0, end).ends_with(word))
      return std::string(row.substr(0, end - word.size())) + "null" + std::string(row.substr(end));
  return std::string(row);
}

/// Returns whether `row` looks like a line of pretty-printed JSON rather than unrelated log output.
bool is_row_of_json(std::string_view row) {
  if (row.starts_with('"')) return true;
  if (row.ends_with(',')) row.remove_suffix(1);
  return is_listed(row, "{ } [ ] {} [] true false null") || is_rest_of_number(row);
}

}  // namespace

void PrintedModel::add(const PlainLine& line) {
  if (labels_) add_to_object(line);
  if (line.has("- Applied "))
    latest_.is_wrapped_by_fsdp |= line.has("FSDP") || line.has("HSDP") || line.has("fully_shard");
  if (line.has("Running training") || line.has("Training starts at step")) trained_ = latest_;
  if (const auto path = text_after(line.text, "loading configuration file ");
      path && !line.has("generation_config"))
    name_ = checkpoint_of_config(*path);
  if (line.text.ends_with("Config { ") && line.has("Model config ")) begin_object(line, false);
  const auto flavor = titan_flavor_in(line.text);
  if (!flavor) return;
  titan_name_ = flavor->name;
  name_ = flavor->name + "-" + flavor->flavor;
  if (flavor->arguments == "{ ")
    begin_object(line, true);
  else
    latest_ = {.config = titan_config_of_repr(flavor->arguments), .name = name_};
}

void PrintedModel::begin_object(const PlainLine& line, bool is_titan) {
  const std::string_view labels = launcher_labels(line.text);
  // Several ranks may print the model config at once. Ignore this copy if another rank's copy is
  // still being read.
  if (labels_ && *labels_ != labels) return;
  labels_ = labels;
  object_ = "{";
  depth_ = 1;
  is_titan_ = is_titan;
}

void PrintedModel::add_to_object(const PlainLine& line) {
  constexpr std::size_t kMaxBytes = std::size_t{4} << 20;
  const std::string row = with_finite_numbers(bare_line(line.text));
  if (launcher_labels(line.text) != *labels_ || !is_row_of_json(row)) return;
  object_ += row;
  if (row.ends_with('{') || row.ends_with('[')) ++depth_;
  if (row.starts_with('}') || row.starts_with(']')) --depth_;
  if (depth_ == 0) end_object();
  if (depth_ == 0 || object_.size() > kMaxBytes) labels_.reset();
}

void PrintedModel::end_object() {
  try {
    const JsonValue root = parse_json(object_, "").root();
    latest_ = {.config = is_titan_ ? titan_config_of_json(root, titan_name_) : object_,
               .name = name_};
  } catch (const Error&) {  // Ignore a config that interleaved output has corrupted.
  }
}

}  // namespace stepcast
