// This file decodes pickle protocol 2, which torch.save() writes. The opcodes are documented in
// CPython's Lib/pickletools.py.
#include "sim/apps/interop/importers/trainer_runs/pickled_arguments.h"

#include <bit>
#include <cstdint>
#include <map>
#include <optional>

#include "sim/base/file_io.h"
#include "sim/base/printed.h"

namespace stepcast {
namespace {

constexpr std::size_t kMaxPickleBytes = std::size_t{1} << 20;

/// A value decoded from a pickle. Nested values are stored as indices into Unpickler::values_.
struct PickledValue {
  std::optional<std::string> text = {};    ///< a scalar's text, or a class name
  std::vector<std::size_t> elements = {};  ///< the elements of a list or tuple
  std::vector<std::pair<std::string, std::size_t>> members = {};
};

class Unpickler {
 public:
  Unpickler(std::string file, std::string_view bytes) : file_(std::move(file)), bytes_(bytes) {}

  FlagList read() && {
    for (char opcode = take(1)[0]; opcode != '.'; opcode = take(1)[0])
      if (!read_scalar(opcode) && !read_container(opcode)) read_object(opcode);
    const std::size_t root = pop();
    if (values_[root].members.empty()) reject();
    settings_.push_back({.name = "class", .values = {values_[root].text.value_or("")}});
    for (const auto& [name, member] : values_[root].members) flatten(name, member, 0);
    FlagList settings(file_, std::move(settings_));
    settings.empty_settings = std::move(empty_);
    return settings;
  }

 private:
  [[noreturn]] void reject() const {
    throw Error(ErrorKind::kInput,
                {{.file = file_,
                  .message = "does not hold TrainingArguments as torch.save() writes them; import "
                             "the run's configuration or launch script instead"}});
  }

  std::string_view take(std::size_t count) {
    if (count > bytes_.size()) reject();
    const std::string_view taken = bytes_.substr(0, count);
    bytes_.remove_prefix(count);
    return taken;
  }
  std::uint64_t take_little_endian(std::size_t count) {
    std::uint64_t number = 0;
    const std::string_view taken = take(count);
    for (auto byte = taken.rbegin(); byte != taken.rend(); ++byte)
      number = number << 8 | static_cast<unsigned char>(*byte);
    return number;
  }
  std::string take_line() {
    std::string line(take(bytes_.find('\n')));
    take(1);
    return line;
  }

  void push(PickledValue value) {
    stack_.push_back(values_.size());
    values_.push_back(std::move(value));
  }
  std::size_t top() const {
    if (stack_.empty()) reject();
    return stack_.back();
  }
  std::size_t pop() { return pop_last(1).front(); }
  std::vector<std::size_t> pop_last(std::size_t count) {
    if (count > stack_.size()) reject();
    std::vector<std::size_t> last(stack_.end() - static_cast<std::ptrdiff_t>(count), stack_.end());
    stack_.resize(stack_.size() - count);
    return last;
  }
  std::vector<std::size_t> pop_to_mark() {
    if (marks_.empty()) reject();
    const std::size_t mark = marks_.back();
    marks_.pop_back();
    return pop_last(stack_.size() - mark);
  }

  bool read_scalar(char opcode) {
    std::optional<std::string> text;
    switch (opcode) {
      case 'N':
        break;
      case '\x88':
        text = "true";
        break;
      case '\x89':
        text = "false";
        break;
      case 'K':
        text = std::to_string(take_little_endian(1));
        break;
      case 'M':
        text = std::to_string(take_little_endian(2));
        break;
      case 'J':
        text = std::to_string(static_cast<std::int32_t>(take_little_endian(4)));
        break;
      case '\x8a':
        text = std::to_string(take_little_endian(take_little_endian(1)));
        break;
      case 'X':
        text = take(take_little_endian(4));
        break;
      case 'G': {
        std::uint64_t bits = 0;
        for (const char byte : take(8)) bits = bits << 8 | static_cast<unsigned char>(byte);
        text = printed("%.15g", std::bit_cast<double>(bits));
        break;
      }
      case 'c':  // GLOBAL: skip the module name, and keep the class name.
        take_line();
        text = take_line();
        break;
      default:
        return false;
    }
    push({.text = std::move(text)});
    return true;
  }

  bool read_container(char opcode) {
    if (opcode == '(') {
      marks_.push_back(stack_.size());
    } else if (opcode == ')' || opcode == ']' || opcode == '}') {
      push({});
    } else if (opcode == 't') {
      push({.elements = pop_to_mark()});
    } else if (opcode == '\x85' || opcode == '\x86' || opcode == '\x87') {
      push({.elements = pop_last(static_cast<unsigned char>(opcode) - 0x84U)});
    } else if (opcode == 'a' || opcode == 'e') {
      const std::vector<std::size_t> added = opcode == 'a' ? pop_last(1) : pop_to_mark();
      std::ranges::copy(added, std::back_inserter(values_[top()].elements));
    } else if (opcode == 's' || opcode == 'u') {
      const std::vector<std::size_t> added = opcode == 's' ? pop_last(2) : pop_to_mark();
      for (std::size_t i = 0; i + 1 < added.size(); i += 2)
        values_[top()].members.emplace_back(charged(values_[added[i]].text.value_or("")),
                                            added[i + 1]);
    } else {
      return false;
    }
    return true;
  }

  void read_object(char opcode) {
    if (opcode == 'q' || opcode == 'r') {
      memo_[take_little_endian(opcode == 'q' ? 1 : 4)] = top();
    } else if (opcode == 'h' || opcode == 'j') {
      const auto found = memo_.find(take_little_endian(opcode == 'h' ? 1 : 4));
      if (found == memo_.end()) reject();
      stack_.push_back(found->second);
    } else if (opcode == 'R' || opcode == '\x81') {
      // An enum member is pickled as a call of its class with its value, so keep the value. For
      // other objects, keep the class name.
      const std::vector<std::size_t> call = pop_last(2);
      const std::vector<std::size_t>& arguments = values_[call[1]].elements;
      push({.text = charged(
                values_[arguments.empty() ? call[0] : arguments.back()].text.value_or(""))});
    } else if (opcode == 'b') {
      const std::size_t state = pop();
      for (const auto& member : values_[state].members) charged(member.first);
      values_[top()].members = values_[state].members;
    } else {
      reject();
    }
  }

  /// Adds the size of `text` to the total number of copied bytes, rejects the pickle if that total
  /// exceeds a limit, and returns `text`. Shared references in a pickle could otherwise expand
  /// without bound.
  const std::string& charged(const std::string& text) {
    constexpr std::size_t kMaxCopiedBytes = std::size_t{16} << 20, kBytesOfEntry = 64;
    copied_bytes_ += text.size() + kBytesOfEntry;
    if (copied_bytes_ > kMaxCopiedBytes) reject();
    return text;
  }

  void flatten(const std::string& name, std::size_t index, int depth) {
    constexpr int kMaxDepth = 6;
    const PickledValue& value = values_[index];
    Flag flag{.name = charged(name)};
    if (depth < kMaxDepth)
      for (const auto& [key, member] : value.members) flatten(name + "." + key, member, depth + 1);
    if (!value.members.empty()) return;
    if (value.text) flag.values.push_back(charged(*value.text));
    for (const std::size_t element : value.elements)
      flag.values.push_back(charged(values_[element].text.value_or("")));
    if (flag.values.empty())
      empty_.insert(name);
    else
      settings_.push_back(std::move(flag));
  }

  std::string file_;
  std::string_view bytes_;
  std::vector<PickledValue> values_;
  std::vector<std::size_t> stack_, marks_;
  std::map<std::uint64_t, std::size_t> memo_;
  std::size_t copied_bytes_ = 0;
  std::vector<Flag> settings_;
  std::set<std::string, std::less<>> empty_;
};

}  // namespace

FlagList read_pickled_arguments(const std::string& file) {
  // The file is a ZIP archive whose first member, data.pkl, is not compressed. So search for the
  // pickle header directly instead of parsing the archive.
  const std::string bytes = read_file_bytes(file, kMaxPickleBytes);
  const std::size_t begin = bytes.find(
      "\x80\x02"
      "c",
      bytes.find("data.pkl"));
  return Unpickler(file,
                   begin == std::string::npos ? "" : std::string_view(bytes).substr(begin + 2))
      .read();
}

}  // namespace stepcast
