#include "sim/apps/html/pages/diagnosis_page.h"

#include <algorithm>

#include "sim/apps/html/pages/document_page.h"

namespace stepcast {
namespace {

/// With more ranks than this, the per-rank bar chart is omitted and only the table is shown.
constexpr std::size_t kMaxRankBars = 32;

using NamedSplits = std::vector<std::pair<std::string, StepSplit>>;

std::vector<std::pair<std::string, Seconds>> segments_of(const StepSplit& split) {
  std::vector<std::pair<std::string, Seconds>> segments;
  for (std::size_t c = 0; c < kNumComputeClasses; ++c)
    segments.emplace_back(kComputeClassNames[c], split.by_class[c]);
  segments.emplace_back("exposed communication", split.exposed_communication);
  segments.emplace_back("idle", split.idle + split.outside_kernels);
  return segments;
}

void add_split_bars(Page& page, const NamedSplits& splits) {
  Seconds longest;
  for (const auto& [name, split] : splits) longest = std::max(longest, split.step_time);
  std::vector<std::pair<std::string, std::vector<BarPart>>> bars;
  std::map<std::size_t, std::string> used;
  for (const auto& [name, split] : splits) {
    std::vector<BarPart>& bar = bars.emplace_back(name, std::vector<BarPart>()).second;
    const auto segments = segments_of(split);
    for (std::size_t color = 0; color < segments.size(); ++color) {
      if (segments[color].second <= Seconds(0)) continue;
      bar.push_back({segments[color].first, segments[color].second / longest, color});
      used[color] = segments[color].first;
    }
  }
  page.bars(bars, splits.size() > 1 ? "share of the longest step" : "share of the step");
  std::vector<std::pair<std::string, std::size_t>> legend;
  legend.reserve(used.size());
  for (const auto& [color, name] : used) legend.emplace_back(name, color);
  page.legend(legend);
}

std::vector<Card> diagnosis_cards(const Diagnosis& diagnosis) {
  std::vector<Card> cards = {{"measured step", to_text(diagnosis.measured.step_time), ""}};
  if (diagnosis.verdict && diagnosis.verdict->time)
    cards.push_back({"predicted step", to_text(Seconds(diagnosis.verdict->time->predicted)), ""});
  if (diagnosis.causes.empty()) return cards;
  const Cause& first = diagnosis.causes.front();
  cards.push_back(
      {"largest cause", (first.is_upper_bound ? "up to " : "") + to_text(first.cost), first.title});
  return cards;
}

}  // namespace

std::string diagnosis_page(const Document& document, const Diagnosis& diagnosis) {
  NamedSplits steps = {{"measured", diagnosis.measured}}, ranks;
  if (diagnosis.predicted) steps.emplace_back("simulated", *diagnosis.predicted);
  for (const StepSplit& split : diagnosis.ranks)
    ranks.emplace_back(ranks_text({split.rank}), split);
  return document_page(document,
                       {{"cards", [&](Page& page) { page.cards(diagnosis_cards(diagnosis)); }},
                        {"step", [&](Page& page) { add_split_bars(page, steps); }},
                        {"ranks", [&](Page& page) {
                           if (ranks.size() <= kMaxRankBars) add_split_bars(page, ranks);
                         }}});
}

}  // namespace stepcast
