#include "sim/ledger/step_notes.h"

#include <algorithm>
#include <charconv>

#include "sim/scenario/stack_changes.h"

namespace stepcast {
namespace {

struct Phrase {
  std::string_view words;
  std::string_view choice;  ///< of stack_choices()
  std::string_view value;
};

constexpr Phrase kPhrases[] = {
    {"FlashAttention 2", "attention", "flash2"},
    {"FlashAttention-2", "attention", "flash2"},
    {"FlashAttention 3", "attention", "flash3"},
    {"FlashAttention-3", "attention", "flash3"},
    {"cuDNN attention", "attention", "cudnn"},
    {"unfused attention", "attention", "unfused"},
    {"no overlap of communication", "overlap", "none"},
};

/// Megatron-LM before scatter and gather: each of the tp ranks sends the whole tensor.
constexpr std::string_view kWholeTensors = "whole tensors between stages";

bool contains(const std::string& notes, std::string_view words) {
  return notes.find(words) != std::string::npos;
}

}  // namespace

Stack as_noted(Stack stack, const std::string& notes, std::vector<std::string>& assumptions) {
  for (const Phrase& phrase : kPhrases) {
    if (!contains(notes, phrase.words)) continue;
    const auto choice = std::ranges::find(stack_choices(), phrase.choice, &StackChoice::key);
    const std::string before = choice->text(stack);
    choose(stack, phrase.choice, phrase.value);
    const std::string now = choice->text(stack);
    if (now == before) continue;
    note_change(stack, now + " instead of " + before, choice->sigma);
    assumptions.push_back(now + " (notes)");
  }
  if (contains(notes, kWholeTensors) && stack.traits.scatter_gather_p2p) {
    stack.traits.scatter_gather_p2p = false;
    assumptions.emplace_back("whole tensors between stages (notes)");
  }
  return stack;
}

std::string noted_release(const std::string& notes) {
  constexpr std::string_view kName = "NeMo ";
  const std::size_t at = notes.find(kName);
  if (at == std::string::npos) return "";
  std::string release = notes.substr(at + kName.size(), 5);
  return is_release(release) ? release : "";
}

bool is_release(std::string_view text) {
  const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
  return text.size() == 5 && text[2] == '.' && std::ranges::count_if(text, is_digit) == 4;
}

bool notes_dropped_tokens(const std::string& notes) { return contains(notes, "token-drop"); }

ContextExchange noted_context_exchange(const std::string& notes) {
  return contains(notes, "CP all-to-all") ? ContextExchange::kUlysses : ContextExchange::kAllGather;
}

namespace {

std::optional<std::int64_t> number_behind(const std::string& notes, std::string_view words) {
  const std::size_t at = notes.find(words);
  if (at == std::string::npos) return std::nullopt;
  std::int64_t number = 0;
  const char* begin = notes.data() + at + words.size();
  const auto [stop, error] = std::from_chars(begin, notes.data() + notes.size(), number);
  return error == std::errc() && number > 0 ? std::optional(number) : std::nullopt;
}

}  // namespace

std::optional<std::int64_t> noted_head_dim(const std::string& notes) {
  return number_behind(notes, "heads of ");
}

std::optional<std::int64_t> noted_dense_layers(const std::string& notes) {
  return number_behind(notes, "dense_layers=");
}

}  // namespace stepcast
