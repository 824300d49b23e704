#include "sim/apps/choose/advice/advice_report.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/text/english_list.h"
#include "sim/base/text/human_text.h"
#include "sim/base/text/shown_unit.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

constexpr std::string_view kChangeTitle = "change (each row includes those above)";

/// Formats the most important source locations of a suggested code change, such as "train.py:12,
/// 16, model.py:3".
std::string lines_text(const Edit& edit) {
  constexpr std::size_t kMaxLines = 6;
  std::set<std::tuple<std::string, std::size_t, std::string>> sorted;
  bool has_others = false;
  for (const SourceLocation& source : edit.sources) {
    const std::tuple key(source.file, source.line.size(), source.line);
    if (sorted.size() < kMaxLines) sorted.insert(key);
    has_others |= !sorted.contains(key);
  }
  std::string text, last_file;
  for (const auto& [file, digits, line] : sorted)
    text += (text.empty() ? "" : ", ") +
            (std::exchange(last_file, file) == file ? line : file + ":" + line);
  return text + (has_others ? " and others" : "");
}

std::string change_with_lines(const Edit& edit) {
  return edit.change + (edit.sources.empty() ? "" : " (" + lines_text(edit) + ")");
}

/// Returns the table cell with the first "file:line" of a suggested code change. If the text does
/// not fit, its beginning is replaced with "*".
std::string line_cell(const Edit& edit, const Advice& advice) {
  constexpr std::size_t kOtherColumns = 41, kShortestCell = 12;
  std::size_t used = kOtherColumns + kChangeTitle.size();
  for (const PricedEdit& row : advice.edits)
    used = std::max(used, kOtherColumns + row.edit.change.size());
  if (edit.sources.empty()) return "";
  const SourceLocation& first = edit.sources.front();
  const std::string cell = first.file.substr(first.file.rfind('/') + 1) + ":" + first.line;
  const std::size_t width = std::max(kTextWidth, used + kShortestCell) - used;
  return cell.size() <= width ? cell : "*" + cell.substr(cell.size() + 1 - width);
}

/// Formats a range of speedups, such as "1.07 to 1.21 times as fast". If both bounds round to the
/// same number, the result has the form "about 8.2 times as fast".
std::string speedup_text(double least, double most) {
  const int decimals = least < 1.5 ? 2 : least < 10 ? 1 : 0;
  const std::string low = printed("%.*f", decimals, least), high = printed("%.*f", decimals, most);
  return (low == high ? "about " : low + " to ") + high + " times as fast";
}

void append_item(std::string& text, std::string_view separator, const std::string& item) {
  if (!item.empty()) text += (text.empty() ? "" : std::string(separator)) + item;
}

std::string instructions(const Edit& edit) {
  std::string text = edit.how;
  append_item(text, " ", edit.caveat);
  return text;
}

bool exceeds_memory(const ScriptOutcome& outcome) { return outcome.fit >= Fit::kMayFit; }

std::string caveats_of(const PricedEdit& row) {
  std::string text;
  const std::vector<SourceLocation>& sources = row.edit.sources;
  const bool has_several_lines = std::ranges::any_of(sources, [&](const SourceLocation& source) {
    return source.file != sources.front().file || source.line != sources.front().line;
  });
  if (has_several_lines) text = "At " + lines_text(row.edit) + ".";
  if (row.edit.numerics == Numerics::kPrecision)
    append_item(text, " ", "Changes numerics: compare the loss curves.");
  if (row.edit.numerics == Numerics::kModel) append_item(text, " ", "Changes the model.");
  if (!row.is_gain_checked && !row.why_no_patch.empty())
    append_item(text, " ", "Only estimated: " + row.why_no_patch + ".");
  if (!row.own_switch.empty())
    append_item(text, " ", "The script has its own switch, " + row.own_switch + ".");
  if (!row.is_firm())
    append_item(text, " ", "Uncertain: " + speedup_text(row.least_speedup, row.max_speedup) + ".");
  return text;
}

Table edits_table(const Advice& advice, const ShownUnit& time) {
  const bool shows_fit = exceeds_memory(advice.captured);
  const ShownUnit size = unit_of_size(advice.captured.tensors);
  Table table{{"", text_column("line"), text_column(std::string(kChangeTitle)), "step",
               shows_fit ? "reserved" : "allocated"}};
  if (!advice.amount.empty()) table.columns.emplace_back(advice.amount);
  table.indent = 0;
  const auto add = [&](std::vector<std::string> cells, const ScriptOutcome& outcome, bool is_firm) {
    cells.push_back((is_firm ? "" : "~") + time.text(outcome.step_time.value()));
    cells.push_back(
        size.text(static_cast<double>((shows_fit ? outcome.reserved : outcome.tensors).value())));
    if (!advice.amount.empty()) cells.push_back(money_text(outcome.rent));
    table.add(std::move(cells));
  };
  add({"", "", "as captured"}, advice.captured, true);
  for (bool is_firm = true; const PricedEdit& row : advice.edits)
    add({std::to_string(table.rows.size()), line_cell(row.edit, advice), row.edit.change},
        row.after, is_firm &= row.is_firm());
  return table;
}

std::vector<std::string> command_changes(const ScriptPatch& patch) {
  std::vector<std::string> words;
  for (const auto& [name, value] : patch.variables) words.push_back(name + "=" + value);
  for (const auto& [name, value] : patch.arguments)
    words.push_back("--" + name + (value == "on" ? "" : "=" + value));
  return words;
}

bool is_computed(const PricedEdit& row) {
  return row.patch && !row.patch->last.comparing_hunks.empty();
}

/// Says what the check has covered. A page also gets the command that applies the patch, which a
/// terminal shows as the next step.
void add_patch(Document& document, const Advice& advice, const ShownUnit& time) {
  const auto checked = std::ranges::count_if(advice.edits, &PricedEdit::is_gain_checked);
  if (checked == 0) return;
  std::string text =
      "Captured with " + (checked == 1 ? "row 1" : "rows 1 to " + std::to_string(checked)) +
      ": three steps have the same parameter groups, gradient reductions and batches.";
  const ScriptPatch* const patch = advice.patch();
  const std::string rows = patched_rows_text(advice);
  if (patch) {
    text += " The patch has only " + rows + ", and alone gives a step of " +
            time.text(patch->step_time.value()) + ".";
    if (!patch->diff.empty())
      text += " Its code was computed on the CPU at a small size, with the same results.";
    if (const std::vector<std::string> words = command_changes(*patch); !words.empty())
      text += " Your command needs " + joined_with_and(words) + ".";
  }
  if (!std::ranges::all_of(advice.edits,
                           [](const PricedEdit& row) { return row.patch.has_value(); }))
    text += std::string(patch ? " Make the other edits" : " There is no patch: make the edits") +
            " by hand, and compare the losses of a run.";
  document.paragraph(text);
  if (patch && !patch->file.empty() && document.shows(Detail::kPage))
    document.command("Apply " + rows, patch->apply_command);
}

/// Appends the risks of all rows, each text once. A short answer never omits them.
void add_risks(Document& document, const Advice& advice) {
  std::map<std::string, std::string> rows_of;
  for (std::size_t count = 0; const PricedEdit& row : advice.edits)
    append_item(rows_of[row.edit.caveat], ", ", std::to_string(++count));
  std::string text;
  for (const PricedEdit& row : advice.edits)
    if (const std::string rows = std::exchange(rows_of[row.edit.caveat], "");
        !rows.empty() && !row.edit.caveat.empty())
      text += " (" + rows + ") " + row.edit.caveat;
  if (!text.empty()) document.paragraph("Risks:" + text);
}

void add_edits(Document& document, const Advice& advice) {
  const ShownUnit time = unit_of_step(advice.edited().step_time);
  document.table(edits_table(advice, time));
  document.gap();
  for (std::size_t count = 0; const PricedEdit& row : advice.edits) {
    const std::string number = std::to_string(++count);
    std::string note = caveats_of(row);
    // After a check, the note is all that says how to make a row that has no patch.
    const bool is_essential =
        row.edit.numerics >= Numerics::kPrecision || !row.why_no_patch.empty();
    const Need need = is_essential ? Need::kEssential : note.empty() ? Need::kMedium : Need::kHigh;
    append_item(note, " ", row.patch ? row.edit.patch_note : row.edit.how);
    for (const PricedEdit& other : row.alternatives) {
      const double before = other.after.step_time.value() * other.speedup;
      append_item(
          note, " ",
          "A smaller change is " + other.edit.change + ": " +
              time.range(before / std::min(other.max_speedup, std::max(row.speedup, other.speedup)),
                         before / other.least_speedup) +
              ".");
    }
    if (!note.empty()) document.optional(need).paragraph("(" + number + ") " + note);
  }
  add_risks(document, advice);
  add_patch(document, advice, time);
}

Figures script_outcome_figures(const ScriptOutcome& outcome) {
  return {{"expected_step_time_s", outcome.step_time},
          {"peak_memory_bytes", outcome.tensors},
          {"reserved_memory_bytes", outcome.reserved},
          {"fit", name_of(outcome.fit)},
          {"rent_usd", when(outcome.rent > Dollars(0), outcome.rent)}};
}

Figures edit_figures(const Edit& edit) {
  Figures figures = {{"rule", edit.rule}};
  if (!edit.sources.empty())
    figures.add({{"file", edit.sources.front().file},
                 {"line", number_of<std::int64_t>(edit.sources.front().line)}});
  return figures.add({{"sources", list_of(edit.sources, &SourceLocation::text)},
                      {"change", edit.change},
                      {"how", instructions(edit)},
                      {"numerics", kNumericsNames[static_cast<std::size_t>(edit.numerics)]}});
}

Figures patch_figures(const ScriptPatch& patch) {
  return {{"diff", patch.diff},
          {"file", unless_empty(patch.file)},
          {"folder", when(!patch.file.empty(), patch.folder)},
          {"own_switch", unless_empty(patch.last.own_switch)},
          {"expected_step_time_s", patch.step_time},
          {"command_changes", command_changes(patch)}};
}

Figures priced_edit_figures(const PricedEdit& row) {
  return {edit_figures(row.edit),
          script_outcome_figures(row.after),
          {"speedup", row.speedup},
          {"speedup_low", row.least_speedup},
          {"speedup_high", row.max_speedup},
          {"is_firm", row.is_firm()},
          {"is_gain_checked", row.is_gain_checked},
          {"is_checked", row.patch.has_value()},
          {"is_computed", is_computed(row)},
          {"patch", row.patch ? patch_figures(*row.patch) : Datum()},
          {"why_no_patch", unless_empty(row.why_no_patch)},
          {"own_switch", unless_empty(row.own_switch)},
          {"alternatives", list_of(row.alternatives, priced_edit_figures)}};
}

std::string total_gain_text(const Advice& advice) {
  double least = 1, most = 1;
  for (const PricedEdit& row : advice.edits) {
    least *= row.least_speedup;
    most *= row.max_speedup;
  }
  if (most < 0.995) return printed("%.0f %% longer", 100 * (1 / advice.speedup() - 1));
  return most < 1.005 ? "no slower" : speedup_text(least, most);
}

}  // namespace

std::string advice_headline(const Advice& advice) {
  if (!advice.unpriced.empty() && advice.unpriced.front().fails_without)
    return "the run will fail without an edit: " + change_with_lines(advice.unpriced.front());
  const std::string edits = counted(std::ssize(advice.edits), "edit");
  if (exceeds_memory(advice.edited()))
    return (advice.edited().fit == Fit::kMayFit ? "the job may not fit" : "the job does not fit") +
           (advice.edits.empty() ? "" : ", even with " + edits) +
           (advice.unpriced.empty() ? "" : ", and needs a larger change");
  if (advice.edits.empty() && advice.unpriced.empty() && !advice.withdrawn.empty())
    return "no edit has passed the check";
  if (advice.edits.empty())
    return advice.unpriced.empty() ? "no known edit gains 3 % or more"
                                   : counted(std::ssize(advice.unpriced), "edit") +
                                         " may help, by a gain that is not predicted";
  const char* const fit = !exceeds_memory(advice.captured)    ? ""
                          : advice.edited().fit == Fit::kFits ? "the job fit, and "
                                                              : "the job just fit, and ";
  return edits + (advice.edits.size() == 1 ? " makes " : " make ") + fit + "the step " +
         total_gain_text(advice);
}

std::string patched_rows_text(const Advice& advice) {
  std::vector<std::string> numbers;
  for (std::size_t i = 0; i < advice.edits.size(); ++i)
    if (advice.edits[i].patch) numbers.push_back(std::to_string(i + 1));
  return (numbers.size() == 1 ? "row " : "rows ") + joined_with_and(numbers);
}

std::string edits_text(const Advice& advice) {
  std::string text;
  for (const PricedEdit& row : advice.edits) append_item(text, "; ", change_with_lines(row.edit));
  return text;
}

void add_advice(Document& document, const Advice& advice) {
  if (!advice.edits.empty()) add_edits(document, advice);
  for (const Edit& edit : advice.unpriced) {
    std::string text = (edit.fails_without ? "Needed: " : "Try: ") + change_with_lines(edit) + ".";
    append_item(text, " ", instructions(edit));
    if (edit.numerics == Numerics::kBatches) text += " Other batches may change convergence.";
    document
        .optional(exceeds_memory(advice.edited()) && &edit == &advice.unpriced.back()
                      ? Need::kEssential
                      : Need::kHigh)
        .paragraph(text);
  }
  for (const WithdrawnEdit& each : advice.withdrawn)
    document.paragraph("Withdrawn: " + change_with_lines(each.edit) + ", since " + each.reason +
                       ".");
  for (const Note& warning : advice.warnings) {
    // The notes of the rows say which edits were not checked.
    if (warning.code != kEditNotCheckedCode) document.paragraph("Warning: " + warning.text + ".");
    document.explains(warning.code);
  }
  std::string minor, slower, not_checked;
  for (const MinorEdit& each : advice.minor)
    append_item(each.speedup < 0.98 ? slower : minor, "; ", change_with_lines(each.edit));
  for (const std::string& each : advice.not_checked) append_item(not_checked, ", ", each);
  if (!minor.empty())
    document.optional(Need::kHigh).paragraph("Gains less than 3 %: " + minor + ".");
  if (!slower.empty()) document.optional(Need::kHigh).paragraph("Slower here: " + slower + ".");
  document.paragraph("Not checked: " + not_checked + ".");
}

Figures advice_figures(const Advice& advice) {
  const auto minor = [](const MinorEdit& one) {
    return edit_figures(one.edit).add("speedup", one.speedup);
  };
  const auto withdrawn = [](const WithdrawnEdit& one) {
    return edit_figures(one.edit).add("reason", one.reason);
  };
  return {{"summary", advice_headline(advice)},
          {"speedup", advice.speedup()},
          {"rent_is_for", unless_empty(advice.amount)},
          {"captured", script_outcome_figures(advice.captured)},
          {"edits", list_of(advice.edits, priced_edit_figures)},
          {"unpriced", list_of(advice.unpriced, edit_figures)},
          {"minor", list_of(advice.minor, minor)},
          {"withdrawn", list_of(advice.withdrawn, withdrawn)},
          {"not_checked", advice.not_checked},
          noted(advice.warnings)};
}

}  // namespace stepcast
