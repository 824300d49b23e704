#include "sim/apps/judge/verdict/causes/ranking_report.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "sim/base/plain_text.h"
#include "sim/base/printed.h"

namespace stepcast {
namespace {

/// The priors are assumptions, so no cause is shown as certain.
std::string cause_chance_text(double chance) {
  return chance > 0.95 ? ">95 %" : chance < 0.01 ? "<1 %" : printed("%.0f %%", 100 * chance);
}

std::string candidate_text(const CauseRanking::Candidate& cause) {
  return cause.text + " (chance: " + cause_chance_text(cause.chance) + ")";
}

/// Returns the first fault, or `no_fault` if that is likelier; null if nothing was measured.
const CauseRanking::Candidate* likeliest_of(const CauseRanking& ranking) {
  const auto* fault = ranking.causes.empty() ? nullptr : &ranking.causes.front();
  return ranking.no_fault && (!fault || ranking.no_fault->chance > fault->chance)
             ? &*ranking.no_fault
             : fault;
}

std::string exclusion_text(const CauseRanking::Excluded& cause, bool is_bound) {
  if (!cause.contradiction.empty()) return cause.contradiction;
  if (!is_bound) return printed("%+.0f %% in a severe case", 100 * (cause.reach - 1));
  if (std::abs(cause.reach - 1) < 0.005) return "it would change nothing";
  return printed("at most %+.0f %%", 100 * (cause.reach - 1));
}

/// Adds as many of `items` as fit into one line, and the number of the others.
void add_abridged_line(Document& document, const std::string& label,
                       const std::vector<std::string>& items) {
  if (items.empty()) return;
  const std::size_t width =
      kTextWidth - document.margin() - std::string_view(" and 10 more").size();
  std::string text = items.front();
  std::size_t shown = 1;
  while (shown < items.size() && text.size() + 2 + items[shown].size() <= width)
    text += ", " + items[shown++];
  if (shown < items.size()) text += printed(" and %zu more", items.size() - shown);
  document.optional(Need::kHigh).line(label, text);
}

Table candidates_table(const CauseRanking& ranking, bool shows_all) {
  constexpr std::size_t kEssentialRows = 3, kMostRows = 5;
  constexpr double kLeastOptionalChance = 0.08;
  Table table{.columns = {"chance",
                          text_column(ranking.is_since_baseline ? "likely cause since the baseline"
                                      : ranking.is_about_memory ? "likely cause of the memory use"
                                                                : "likely cause")},
              .notes_title = "what to check"};
  if (ranking.next_measurement)
    table.columns.push_back(text_column("the next measurement would show"));
  for (const CauseRanking::Candidate& cause : ranking.causes) {
    const bool is_optional = table.rows.size() >= kEssentialRows;
    if (!shows_all && is_optional &&
        (table.rows.size() == kMostRows || cause.chance < kLeastOptionalChance))
      break;
    Table::Row& row = table.add({cause_chance_text(cause.chance), cause.text});
    if (ranking.next_measurement) row.cells.push_back(cause.would_show);
    if (shows_all) row.notes = {cause.fix};
    if (is_optional) row.need = Need::kMedium;
  }
  return table;
}

void add_brief_evidence(Document& document, const CauseRanking& ranking) {
  std::vector<std::string> clues, excluded;
  for (const CauseRanking::Clue& clue : ranking.findings) clues.push_back(clue.text);
  for (const CauseRanking::Excluded& cause : ranking.ruled_out)
    excluded.push_back(cause.name + " (" + exclusion_text(cause, true) + ")");
  add_abridged_line(document, "evidence", clues);
  add_abridged_line(document, "ruled out", excluded);
}

void add_full_evidence(Document& document, const CauseRanking& ranking) {
  std::string label = "evidence";
  for (const CauseRanking::Clue& clue : ranking.findings)
    document.line(std::exchange(label, ""), clue.source + ": " + clue.text);
  label = "ruled out";
  for (const CauseRanking::Excluded& cause : ranking.ruled_out)
    document.line(std::exchange(label, ""), cause.name + ": " + exclusion_text(cause, true));
  label = "unlikely";
  for (const CauseRanking::Excluded& cause : ranking.unlikely)
    document.line(std::exchange(label, ""), cause.name + ": " + exclusion_text(cause, false));
  document.line("chances",
                "They rest on assumptions: that there is one cause, and how common each is.");
}

std::vector<Figures> exclusion_figures(const std::vector<CauseRanking::Excluded>& causes,
                                       bool is_bound) {
  return list_of(causes, [&](const CauseRanking::Excluded& cause) {
    return Figures{{"code", cause.code},
                   {"text", cause.name + ": " + exclusion_text(cause, is_bound)},
                   {"too_small", cause.contradiction.empty()},
                   {"reach", cause.reach}};
  });
}

}  // namespace

void add_causes(Document& document, const CauseRanking& ranking) {
  const CauseRanking::Candidate* likeliest = likeliest_of(ranking);
  if (!likeliest) return;
  const bool shows_all = document.shows(Detail::kVerbose);
  const bool is_fault = likeliest == ranking.causes.data();
  if (!is_fault)
    document.line("likeliest",
                  (ranking.fails_check ? "" : "no fault: ") + candidate_text(*likeliest));
  if (!ranking.causes.empty()) document.table(candidates_table(ranking, shows_all));
  if (is_fault && ranking.no_fault)
    document.line(ranking.fails_check ? "or" : "or no fault", candidate_text(*ranking.no_fault));
  if (shows_all && ranking.no_fault && (is_fault || ranking.next_measurement))
    document.line(ranking.fails_check ? "otherwise" : "if no fault", ranking.no_fault->fix);
  shows_all ? add_full_evidence(document, ranking) : add_brief_evidence(document, ranking);
  if (const auto& next = ranking.next_measurement) {
    document.line("measure next", next->instruction);
    // A page omits commands, because most need the user's files. This one does not.
    if (!next->command.empty())
      document.shows(Detail::kPage) ? document.line("run", next->command)
                                    : document.command("Run", split_at(next->command, " "));
    document.line("then add", "--measured " + next->argument);
  } else {
    document.line("what to do", likeliest->fix);
  }
}

std::string causes_summary(const CauseRanking& ranking) {
  const CauseRanking::Candidate* likeliest = likeliest_of(ranking);
  return likeliest ? candidate_text(*likeliest) : "";
}

Figures cause_ranking_figures(const CauseRanking& ranking) {
  const auto candidate = [&](const CauseRanking::Candidate& cause) {
    return Figures{{"code", cause.code},
                   {"text", cause.text},
                   {"chance", cause.chance},
                   {"severity", cause.severity},
                   {"explains", ranking.is_about_memory ? "memory" : "time"},
                   {"ratio", cause.ratio},
                   {"would_show", cause.would_show},
                   {"fix", cause.fix}};
  };
  const auto finding = [](const CauseRanking::Clue& clue) {
    return Figures{{"code", clue.code},         {"source", clue.source},
                   {"text", clue.text},         {"measured", clue.measured},
                   {"expected", clue.expected}, {"unusual", clue.is_unusual}};
  };
  const auto& next = ranking.next_measurement;
  return {{"causes", list_of(ranking.causes, candidate)},
          {"no_fault", ranking.no_fault ? candidate(*ranking.no_fault) : Datum(nullptr)},
          {"ruled_out", exclusion_figures(ranking.ruled_out, true)},
          {"unlikely", exclusion_figures(ranking.unlikely, false)},
          {"findings", list_of(ranking.findings, finding)},
          {"next_measurement", next ? Figures{{"code", next->code},
                                              {"instruction", next->instruction},
                                              {"command", next->command},
                                              {"argument", next->argument}}
                                    : Datum(nullptr)}};
}

}  // namespace stepcast
