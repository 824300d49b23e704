#include "sim/apps/interop/timings/chinese_terms.h"

#include <algorithm>
#include <utility>

#include "sim/apps/interop/timings/log_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

/// A term precedes those that it starts with. The comma ends a word that follows its number.
constexpr std::pair<std::string_view, std::string_view> kChineseTerms[] = {
    {"：", ":"},
    {"，", ", "},
    {"（", "("},
    {"）", ")"},
    {"µs", "us"},  // the micro sign
    {"μs", "us"},  // the Greek letter
    {"每秒步数", "steps/s"},
    {"每秒迭代次数", "steps/s"},
    {"每秒样本数", "samples/s"},
    {"当前", "current"},
    {"本次", "current"},
    {"步数", "step"},
    {"步骤", "step"},
    {"每步", "step"},
    {"全局步数", "global step"},
    {"次迭代", "iterations,"},
    {"迭代次数", "iteration"},
    {"训练次数", "iteration"},
    {"迭代", "iteration"},
    {"批次", "batch"},
    {"轮次", "epoch"},
    {"轮数", "epoch"},
    {"损失值", "loss"},
    {"损失", "loss"},
    {"学习率", "lr"},
    {"训练", "train"},
    {"验证", "validation"},
    {"评估", "evaluation"},
    {"测试", "test"},
    {"保存", "save"},
    {"数据", "data"},
    {"加载", "load"},
    {"前向", "forward"},
    {"反向", "backward"},
    {"同步", "sync"},  // This word and the next end with the character for a step.
    {"异步", "async"},
    {"已用时间", "elapsed"},
    {"已用时", "elapsed"},
    {"时间", "time"},
    {"耗时", "time"},
    {"用时", "time"},
    {"剩余", "remaining"},
    {"预计", "estimated"},
    {"平均", "average"},
    {"总", "total"},
    {"速度", "speed"},
    {"样本", "samples"},
    {"秒/步", "s/step"},
    {"毫秒/步", "ms/step"},
    {"步/秒", "steps/s"},
    {"步每秒", "steps/s"},
    {"微秒", "us"},
    {"毫秒", "ms"},
    {"秒", "s"},
    {"分钟", "min"},
    {"分", "min"},
    {"小时", "h"},
    {"步", "steps,"},
    {"轮", "epoch,"}};

/// Returns whether µ, μ or a character from U+4000 on starts with the byte `c`.
bool may_start_term(char c) {
  return c == '\xc2' || c == '\xce' || static_cast<unsigned char>(c) >= 0xe4;
}

/// Returns whether `text` starts with a Chinese character, from U+4000 to U+9FFF.
bool starts_with_hanzi(std::string_view text) {
  return !text.empty() && text[0] >= '\xe4' && text[0] <= '\xe9';
}

}  // namespace

std::optional<std::string> with_english_terms(std::string_view text) {
  std::string english;
  std::size_t copied = 0;
  for (std::size_t at = 0; at < text.size(); ++at) {
    if (!may_start_term(text[at]) || at < copied) continue;
    const auto* const term = std::ranges::find_if(
        kChineseTerms, [&](const auto& row) { return text.substr(at).starts_with(row.first); });
    if (term == std::end(kChineseTerms)) continue;
    const std::string_view word = term->second;
    const bool follows_number = at > 0 && is_ascii_digit(text[at - 1]);
    const bool ends_other_word = at >= copied + 3 && starts_with_hanzi(text.substr(at - 3));
    // The character for minutes is also part of "score" (得分) and "classification" (分类).
    const bool starts_other_word = term->first == "分" && starts_with_hanzi(text.substr(at + 3));
    if (is_one_of(word, {"s", "min"}) && !follows_number && (ends_other_word || starts_other_word))
      continue;
    english += text.substr(copied, at - copied);
    // An unknown word names what is timed, as in "communication time" (通信耗时).
    if (ends_other_word && word == "time") english += "other";
    // Chinese has no spaces between words and numbers, but a unit stays attached, as in "2min30s".
    if (!english.empty() && is_ascii_letter(english.back()) && is_ascii_letter(word[0]))
      english += ' ';
    english += word;
    copied = at + term->first.size();
    if (!follows_number && word != "(" && copied < text.size() &&
        (is_ascii_digit(text[copied]) || is_ascii_letter(text[copied])))
      english += ' ';
  }
  if (copied == 0) return std::nullopt;
  return english.append(text.substr(copied));
}

}  // namespace stepcast
