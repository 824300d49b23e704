#include "sim/base/json_document.h"

#include <algorithm>
#include <utility>

#include "sim/base/file_io.h"
#include "sim/base/input/file_cache.h"
#include "sim/base/json_tree.h"
#include "sim/base/json_writer.h"
#include "sim/base/text_encoding.h"

namespace stepcast {
namespace {

constexpr std::size_t kExcerptLength = 40;

const JsonNode& node_of(const void* node) { return *static_cast<const JsonNode*>(node); }

bool is_word(std::string_view key) {
  return !key.empty() && key.size() <= 64 && std::all_of(key.begin(), key.end(), [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_' ||
           c == '-' || c == '$';
  });
}

/// Python writes Infinity into the config.json of some Hugging Face models. In such a file, this
/// replaces the word by a string of the same length, which is an error only where it is read.
void quote_infinities(std::string& text) {
  constexpr std::string_view kInfinity = "Infinity", kNegative = "-Infinity";
  if (text.find(kInfinity) == std::string::npos || text.find("\"model_type\"") == std::string::npos)
    return;
  bool in_string = false;
  for (std::size_t at = 0; at < text.size(); ++at) {
    if (text[at] == '"')
      in_string = !in_string;
    else if (in_string)
      at += text[at] == '\\' ? 1 : 0;
    else if (text.compare(at, kInfinity.size(), kInfinity) == 0)
      text.replace(std::exchange(at, at + kInfinity.size() - 1), kInfinity.size(), "\"inf\"   ");
    else if (text.compare(at, kNegative.size(), kNegative) == 0)
      text.replace(std::exchange(at, at + kNegative.size() - 1), kNegative.size(), "\"-inf\"   ");
  }
}

using SharedTree = std::shared_ptr<const JsonDocument::Impl>;

SharedTree tree_of(std::string text, const std::string& name) {
  auto impl = std::make_shared<JsonDocument::Impl>();
  impl->file = name;
  impl->text = utf8_text(std::move(text), name);
  quote_infinities(impl->text);
  parse_json_tree(*impl);
  return impl;
}

}  // namespace

std::string member_path(const std::string& path, std::string_view key) {
  if (is_word(key)) return path.empty() ? std::string(key) : path + "." + std::string(key);
  std::string result = path + "[";
  append_json_string(result, cut_to_bytes(key, kExcerptLength));
  return result + "]";
}

std::string element_path(const std::string& path, std::size_t index) {
  return path + "[" + std::to_string(index) + "]";
}

JsonDocument read_json_file(const std::string& path) {
  static auto& cache = *new FileCache<SharedTree>([](const SharedTree& tree) {
    return tree->text.capacity() + tree->pool.capacity() +
           tree->nodes.capacity() * sizeof(JsonNode);
  });
  const SharedTree tree = cache.get(
      path, version_of(path), [&] { return tree_of(read_text_file(path, kMaxJsonBytes), path); });
  if (tree->file == path) return JsonDocument(tree);
  // The file was parsed under another path. Messages and relative references need this one.
  auto renamed = std::make_shared<JsonDocument::Impl>(*tree);
  renamed->file = path;
  return JsonDocument(std::move(renamed));
}

JsonDocument parse_json(std::string text, const std::string& name) {
  return JsonDocument(tree_of(std::move(text), name));
}

JsonValue JsonDocument::root() const { return JsonValue(impl_, impl_->nodes.data(), ""); }
const std::string& JsonDocument::file() const { return impl_->file; }

bool JsonValue::is_object() const {
  return std::holds_alternative<JsonObject>(node_of(node_).value);
}
bool JsonValue::is_array() const { return std::holds_alternative<JsonArray>(node_of(node_).value); }
bool JsonValue::is_string() const {
  return std::holds_alternative<PooledText>(node_of(node_).value);
}
bool JsonValue::is_float() const { return std::holds_alternative<double>(node_of(node_).value); }
bool JsonValue::is_number() const {
  return std::holds_alternative<std::int64_t>(node_of(node_).value) ||
         std::holds_alternative<double>(node_of(node_).value);
}
bool JsonValue::is_boolean() const { return std::holds_alternative<bool>(node_of(node_).value); }
bool JsonValue::is_null() const { return std::holds_alternative<JsonNull>(node_of(node_).value); }

struct JsonValue::Underlay {
  JsonValue base;
  std::vector<std::string> hidden;
  std::vector<std::pair<std::string, JsonValue>> lists = {};  ///< the members from with_list()
  std::vector<JsonValue> elements = {};  ///< the elements, if the value is such a list
};

std::vector<JsonValue> JsonValue::elements() const {
  if (underlay_ && !underlay_->elements.empty()) return underlay_->elements;
  std::vector<JsonValue> result;
  if (!is_array()) return result;
  for (std::uint32_t at = first_child(node_of(node_)); at != 0; at = impl_->nodes[at].next)
    result.emplace_back(impl_, &impl_->nodes[at], element_path(path_, result.size()));
  return result;
}

JsonValue JsonValue::over(const JsonValue& base, std::vector<std::string> hidden) const {
  // The new underlay replaces this value's, whose hidden keys must not reappear.
  if (underlay_) hidden.insert(hidden.end(), underlay_->hidden.begin(), underlay_->hidden.end());
  JsonValue result = *this;
  Underlay underlay{base, std::move(hidden)};
  if (underlay_) underlay.lists = underlay_->lists;
  result.underlay_ = std::make_shared<const Underlay>(std::move(underlay));
  return result;
}

JsonValue JsonValue::with_list(const std::string& key, JsonValue list,
                               std::vector<JsonValue> elements) const {
  STEPCAST_CHECK(underlay_ && list.is_array(), "with_list() needs a result of over() and an array");
  list.underlay_ = std::make_shared<const Underlay>(Underlay{list, {}, {}, std::move(elements)});
  const auto underlay = std::make_shared<Underlay>(*underlay_);
  underlay->lists.emplace_back(key, std::move(list));
  JsonValue result = *this;
  result.underlay_ = underlay;
  return result;
}

const JsonValue* JsonValue::base() const { return underlay_ ? &underlay_->base : nullptr; }

std::optional<JsonValue> JsonValue::member(std::string_view key) const {
  std::optional<JsonValue> own = own_member(key);
  if (!underlay_) return own;
  if ((own && own->is_null()) || std::ranges::count(underlay_->hidden, key) > 0)
    return std::nullopt;
  for (const auto& [name, list] : underlay_->lists)
    if (name == key) return list;
  std::optional<JsonValue> inherited = underlay_->base.member(key);
  std::vector<std::string> hidden_below;
  for (const std::string& path : underlay_->hidden)
    if (path.size() > key.size() && path.starts_with(key) && path[key.size()] == '.')
      hidden_below.push_back(path.substr(key.size() + 1));
  if (!own)
    return inherited && inherited->is_object() && !hidden_below.empty()
               ? inherited->over(*inherited, std::move(hidden_below))
               : inherited;
  if (!inherited || !own->is_object() || !inherited->is_object()) return own;
  const auto kind = own->member("kind"), inherited_kind = inherited->member("kind");
  if (kind && inherited_kind && kind->as_string() != inherited_kind->as_string())
    return own->over(*own);  // Nothing is inherited, and null still removes a member.
  return own->over(*inherited, std::move(hidden_below));
}

std::vector<std::string> JsonValue::keys() const {
  std::vector<std::string> result;
  if (!is_object()) return result;
  for (std::uint32_t at = first_child(node_of(node_)); at != 0; at = impl_->nodes[at].next)
    result.emplace_back(impl_->decoded(impl_->nodes[at].key));
  if (!underlay_) return result;
  std::vector<std::string> all = underlay_->base.keys();
  for (std::string& key : result)
    if (!underlay_->base.member(key)) all.push_back(std::move(key));
  for (const auto& [name, list] : underlay_->lists)
    if (std::ranges::count(all, name) == 0) all.push_back(name);
  std::erase_if(all, [&](const std::string& key) { return !member(key); });
  return all;
}

std::optional<JsonValue> JsonValue::own_member(std::string_view key) const {
  if (!is_object()) return std::nullopt;
  const auto index = static_cast<std::uint32_t>(&node_of(node_) - impl_->nodes.data());
  if (const auto large = impl_->sorted_members.find(index); large != impl_->sorted_members.end()) {
    const auto key_of = [&](std::uint32_t at) { return impl_->decoded(impl_->nodes[at].key); };
    const auto found = std::ranges::lower_bound(large->second, key, {}, key_of);
    if (found == large->second.end() || key_of(*found) != key) return std::nullopt;
    return JsonValue(impl_, &impl_->nodes[*found], member_path(path_, key));
  }
  for (std::uint32_t at = first_child(node_of(node_)); at != 0; at = impl_->nodes[at].next)
    if (impl_->decoded(impl_->nodes[at].key) == key)
      return JsonValue(impl_, &impl_->nodes[at], member_path(path_, key));
  return std::nullopt;
}

std::optional<std::string> JsonValue::as_string() const {
  const auto* text = std::get_if<PooledText>(&node_of(node_).value);
  if (text == nullptr) return std::nullopt;
  return std::string(impl_->decoded(*text));
}

std::optional<double> JsonValue::as_number() const {
  if (const auto* whole = std::get_if<std::int64_t>(&node_of(node_).value))
    return static_cast<double>(*whole);
  if (const auto* real = std::get_if<double>(&node_of(node_).value)) return *real;
  return std::nullopt;
}

std::optional<std::int64_t> JsonValue::as_integer() const {
  constexpr double kExact = 9007199254740992.0;  // 2^53: up to here doubles hold every integer
  if (const auto* whole = std::get_if<std::int64_t>(&node_of(node_).value)) return *whole;
  const auto* real = std::get_if<double>(&node_of(node_).value);
  if (real == nullptr || *real < -kExact || *real > kExact) return std::nullopt;
  const auto whole = static_cast<std::int64_t>(*real);
  if (static_cast<double>(whole) != *real) return std::nullopt;
  return whole;
}

std::optional<bool> JsonValue::as_boolean() const {
  const auto* truth = std::get_if<bool>(&node_of(node_).value);
  return truth == nullptr ? std::nullopt : std::optional(*truth);
}

Problem JsonValue::problem(std::string message) const {
  const JsonNode& node = node_of(node_);
  return {.file = impl_->file,
          .line = static_cast<int>(node.line),
          .column = static_cast<int>(node.column),
          .path = path_.empty() ? "document" : path_,
          .message = std::move(message)};
}

std::size_t scalar_end(std::string_view text, std::size_t begin) {
  if (text[begin] != '"') return std::min(text.find_first_of(",]} \t\r\n", begin), text.size());
  std::size_t at = begin + 1;
  while (text[at] != '"') at += text[at] == '\\' ? 2 : 1;
  return at + 1;
}

std::string JsonValue::document_with(std::string_view replacement) const {
  std::string text = impl_->text;
  const std::size_t begin = node_of(node_).begin;
  const std::size_t end = is_array() ? text.find(']', begin) + 1 : scalar_end(text, begin);
  return text.replace(begin, end - begin, replacement);
}

std::string JsonValue::excerpt() const {
  if (is_object()) return first_child(node_of(node_)) == 0 ? "{}" : "{...}";
  if (is_array()) return first_child(node_of(node_)) == 0 ? "[]" : "[...]";
  const std::size_t begin = node_of(node_).begin;
  const std::string_view text(impl_->text);
  return cut_to_bytes(text.substr(begin, scalar_end(text, begin) - begin), kExcerptLength);
}

}  // namespace stepcast
