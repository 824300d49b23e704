#include "sim/apps/interop/topologies/adapter_names.h"

#include <algorithm>
#include <vector>

#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"

namespace stepcast {
namespace {

constexpr std::string_view kNameDigits = "0123456789", kNameSeparators = "/:@-_.,;";

/// Returns whether `word` looks like an adapter name, such as "mlx5_0", "HCA-1" or "ib0".
bool is_adapter_word(std::string_view word) {
  const std::string stem = lower_case(host_name_stem(word));
  return stem.size() < word.size() &&
         is_listed(stem, "mlx mthca hfi qib hca hca- hca_ ib ibp ibs ibo nic nic- rail rail-");
}

/// Splits a description without spaces into host and adapter. A host name such as "gpu-ib01" may
/// itself end like an adapter name. So "-", "_" and "." separate the two only if the host part has
/// a digit or the adapter starts with "mlx".
AdapterName split_adapter_word(const std::string& word) {
  for (std::size_t at = word.find_first_of(kNameSeparators, 1); at != std::string::npos;
       at = word.find_first_of(kNameSeparators, at + 1)) {
    const std::string before = word.substr(0, at), after = word.substr(at + 1);
    const bool is_in_host_names = std::string_view("-_.").find(word[at]) != std::string_view::npos;
    const bool follows_number = before.find_first_of(kNameDigits) != std::string::npos;
    if (is_adapter_word(after) && (!is_in_host_names || follows_number || after.starts_with("mlx")))
      return {before, after};
    if (!is_in_host_names && is_adapter_word(before)) return {after, before};
  }
  return {word, ""};
}

AdapterName split_adapter_words(const std::vector<std::string>& words) {
  const auto adapter = std::find_if(words.begin() + 1, words.end(), is_adapter_word);
  if (adapter != words.end()) {
    AdapterName name{words[0], *adapter};
    for (auto word = words.begin() + 1; word != adapter; ++word) name.host += "-" + *word;
    return name;
  }
  if (words.size() > 1 && is_listed(words[0], "mlx* HCA-* hfi1_*")) return {words[1], words[0]};
  AdapterName name = split_adapter_word(words[0]);
  if (name.adapter.empty())
    for (std::size_t i = 1; i < words.size(); ++i) name.adapter += (i > 1 ? " " : "") + words[i];
  return name;
}

}  // namespace

AdapterName split_adapter_name(std::string_view description) {
  const std::vector<std::string> words = split_at(description, " ()[]");
  if (words.empty()) return {"adapter", "", false};
  AdapterName name = split_adapter_words(words);
  // Detect the factory default description, such as "MT4129 ConnectX7 Mellanox Technologies" or a
  // part of it, which does not name a host.
  const bool is_from_factory =
      !is_adapter_word(name.adapter) &&
      (description.find("Technologies") != std::string_view::npos ||
       (words.size() > 1 && is_listed(words[0], "MT2* MT4* Mellanox NVIDIA Nvidia")));
  if (is_from_factory) return {name.host, "", false};
  name.identifies_host = !is_listed(name.host, "localhost* none mlx4_* mlx5_* HCA-*");
  return name;
}

std::string_view host_name_stem(std::string_view name) {
  return name.substr(0, name.find_first_of(kNameDigits));
}

std::string_view without_last_counter(std::string_view name) {
  const auto drop = [&](auto is_dropped) {
    while (!name.empty() && is_dropped(name.back())) name.remove_suffix(1);
  };
  const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
  const auto is_separator = [](char c) {
    return kNameSeparators.find(c) != std::string_view::npos;
  };
  drop(is_digit);
  drop([&](char c) { return !is_digit(c) && !is_separator(c); });
  drop(is_separator);
  return name;
}

}  // namespace stepcast
