#include "sim/apps/html/pages/diagnosis_page.h"

#include <algorithm>

#include "sim/apps/html/pages/page.h"
#include "sim/apps/judge/diagnosis/diagnosis_report.h"
#include "sim/base/version.h"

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

void add_text_table(Page& page, const TextTable& table) {
  page.table(table.front(), {table.begin() + 1, table.end()});
}

void add_causes(Page& page, const Diagnosis& diagnosis) {
  page.heading("Causes");
  page.paragraph(diagnosis.causes.empty() ? kNoCauseText : kCausesText);
  int number = 0;
  for (const Cause& cause : diagnosis.causes) {
    page.heading(std::to_string(++number) + ". " + headline(cause, diagnosis));
    for (const std::string& sentence : cause.evidence) page.paragraph(sentence);
    page.paragraph(cause.advice);
  }
}

}  // namespace

std::string diagnosis_page(const Diagnosis& diagnosis) {
  Page page(diagnosis.verdict ? diagnosis_title(diagnosis) : "Where a real step loses time");
  page.paragraph(subject_text(diagnosis));
  std::vector<Card> cards = {{"measured step", to_text(diagnosis.measured.step_time), ""}};
  NamedSplits steps = {{"measured", diagnosis.measured}};
  if (diagnosis.predicted) steps.emplace_back("simulated", *diagnosis.predicted);
  if (diagnosis.verdict && diagnosis.verdict->time) {
    page.paragraph(judged_step_text(diagnosis));
    cards.push_back({"predicted step", to_text(Seconds(diagnosis.verdict->time->predicted)), ""});
  }
  if (!diagnosis.causes.empty()) {
    const Cause& first = diagnosis.causes.front();
    cards.push_back({"largest cause", (first.is_upper_bound ? "up to " : "") + to_text(first.cost),
                     first.title});
  }
  page.cards(cards);
  for (const std::string& warning : note_texts(diagnosis.warnings))
    page.paragraph("Warning: " + warning);
  page.heading("The step");
  page.paragraph(shares_text(diagnosis.measured));
  add_split_bars(page, steps);
  add_text_table(page, parts_table(diagnosis));
  add_causes(page, diagnosis);
  if (diagnosis.ranks.size() > 1) {
    page.heading("Ranks");
    NamedSplits ranks;
    for (const StepSplit& split : diagnosis.ranks)
      ranks.emplace_back(ranks_text({split.rank}), split);
    if (ranks.size() <= kMaxRankBars) add_split_bars(page, ranks);
    add_text_table(page, ranks_table(diagnosis.ranks));
  }
  page.paragraph("stepcast " + std::string(stepcast_version()));
  return page.text();
}

}  // namespace stepcast
