#include "sim/apps/interop/timings/field_health.h"

#include <algorithm>
#include <utility>

#include "sim/apps/interop/timings/known_programs.h"
#include "sim/apps/interop/timings/line_cursor.h"
#include "sim/apps/interop/timings/witnesses.h"

namespace stepcast {
namespace {

/// A label is a series if it has so many values. A single NaN may be a placeholder in a summary.
constexpr std::int64_t kFewestValues = 3;
/// These limits bound the memory. Further ranks share the series of the first ones.
constexpr std::size_t kMaxFollowedFields = 1U << 17, kMaxFollowedRanks = 1024;

/// Returns the rank in a label of torchrun at the start of `line`, such as "[rank3]:", or else 0.
std::uint64_t rank_of_line(std::string_view line) {
  line = text_after(line.substr(0, 48), "[").value_or("");
  if (!take_prefix(line, "rank") && !take_prefix(line, "default")) return 0;
  return static_cast<std::uint64_t>(std::fmod(take_digits(line), kMaxFollowedRanks));
}

}  // namespace

void HealthRecorder::Values::add(LogField::Kind kind, double at_step, double in_epoch,
                                 std::int64_t line) {
  const bool is_nan = kind == LogField::kNotFinite || kind == LogField::kInSentence;
  if (kind == LogField::kInSentence && finite == 0) return;
  if (std::exchange(epoch, in_epoch) != in_epoch || at_step != step) {
    earlier_gap = gap;
    earlier_longest_gap = longest_gap;
    step_has_nan = false;
  } else if (is_nan && gap == 0) {
    // A NaN of any rank counts for the step, however the log labels and orders its ranks.
    gap = earlier_gap;
    longest_gap = earlier_longest_gap;
  } else if (!is_nan && (kind != LogField::kNumber || step_has_nan)) {
    // A further record of a step, such as that of its evaluation, has null for what it omits.
    return;
  }
  if (count++ == 0) first_line = line;
  descends &= count == 1 || at_step < step;
  step = at_step;
  last_line = line;
  has_nan |= is_nan;
  step_has_nan |= is_nan;
  has_empty_cells |= kind == LogField::kEmptyCell;
  if (kind != LogField::kNumber) {
    if (gap++ == 0) health.line = line;
    if (finite == 0) first_gap = gap;
    return;
  }
  ++finite;
  longest_gap = std::max(longest_gap, std::exchange(gap, 0));
}

FieldHealth HealthRecorder::Values::judged() const {
  FieldHealth result = health;
  if (finite == count) return result;
  const bool is_reversed = descends && count >= kFewestValues;
  const std::int64_t last_gap = is_reversed ? first_gap : gap;
  if (is_reversed && last_gap > 0) result.line = first_line;
  // A field that is computed only in some steps has placeholders in between.
  const bool is_sparse = !has_nan || (finite > 1 && count - gap - first_gap >= 2 * finite - 1);
  if (has_empty_cells && !has_nan) {
    // pandas writes a NaN as an empty cell, but so do tables whose rows have different metrics.
    if (finite >= kFewestValues && last_gap >= kFewestValues && last_gap > 2 * longest_gap)
      result.state = FieldHealth::kEndsEmpty;
  } else if (finite == 0)
    result.state = FieldHealth::kNeverFinite;
  else if (last_gap > (is_sparse && !is_reversed ? longest_gap : 0))
    result.state = last_gap > 1 ? FieldHealth::kDiverged : FieldHealth::kLastNotFinite;
  else if (!is_sparse && finite + first_gap < count)
    result.state = FieldHealth::kRecovered;
  return result;
}

void HealthRecorder::add(const LogRecord& record, const LogField* counter, double epoch) {
  constexpr int kMaxNamesakes = 16;
  if (fields_.size() >= kMaxFollowedFields) {
    std::erase_if(fields_, [](const auto& entry) {
      return entry.second.gap == 0 || entry.second.count < kFewestValues;
    });
    while (2 * fields_.size() > kMaxFollowedFields) fields_.erase(fields_.begin());
  }
  ++records_;
  const std::uint64_t source = mixed_key(rank_of_line(record.text), name_hash(record.run));
  // An evaluation or a summary may repeat a label of the steps, and must not hide its end.
  const std::uint64_t kind_of_line =
      (counter != nullptr ? 2U : 0U) + (record.is_evaluation() ? 1 : 0);
  const FieldMeaning* named = nullptr;
  int place = 0;
  for (const std::vector<LogField>* fields : {&record.fields, &record.surplus})
    for (const LogField& field : *fields) {
      // A value without a name, or with that of an earlier one, is numbered, as in "loss 2".
      place = field.meaning->name.empty() ? place + 1 : 1;
      if (!field.meaning->name.empty()) named = field.meaning;
      const std::string& key = field.meaning->key;
      if (field.kind == LogField::kInSentence ||
          (field.kind == LogField::kNotFinite && key.ends_with("_is"))) {
        if (last_nans_.size() >= kMaxFollowedFields) last_nans_.clear();
        last_nans_[key.substr(0, key.size() - (key.ends_with("_is") ? 3 : 0))] = record.line;
      }
      const std::uint64_t name = mixed_key(source, named != nullptr ? name_hash(named->name) : 0);
      const auto values_at = [&](int number) {
        return &fields_[mixed_key(mixed_key(name, static_cast<std::uint64_t>(number)),
                                  kind_of_line)];
      };
      Values* values = values_at(place);
      while (values->record == records_ && place < kMaxNamesakes) values = values_at(++place);
      if (std::exchange(values->record, records_) == 0) {
        values->label = mixed_key(name, static_cast<std::uint64_t>(place));
        const std::string number = place > 1 ? ' ' + std::to_string(place) : "";
        const bool is_count = counts_nan_steps(*field.meaning);
        values->health = {.name = (named == nullptr ? "value"
                                   : is_count       ? named->name
                                                    : named->as_found_in(record.text).shown) +
                                  number,
                          .key = name_key((named != nullptr ? named->name : "value") + number),
                          .is_nan_count = is_count};
      }
      values->add(
          values->health.is_nan_count && field.value > 0 ? LogField::kNotFinite : field.kind,
          counter != nullptr ? counter->value : NAN, epoch, record.line);
    }
  has_finite_loss_ |= record.has_finite_loss();
}

std::vector<FieldHealth> HealthRecorder::finish() const {
  struct Label {
    std::int64_t count = 0;
    const Values* usual = nullptr;  ///< the kind of line that has the label most often
  };
  std::unordered_map<std::uint64_t, Label> labels;
  for (const auto& [key, values] : fields_) {
    Label& label = labels[values.label];
    label.count += values.count;
    if (label.usual == nullptr ||
        std::pair(values.count, values.record) > std::pair(label.usual->count, label.usual->record))
      label.usual = &values;
  }
  std::vector<FieldHealth> all;
  for (const auto& [key, values] : fields_) {
    const auto& [count, usual] = labels.at(values.label);
    if (count < kFewestValues || values.last_line < first_step_line_) continue;
    FieldHealth& health = all.emplace_back(values.judged());
    const bool is_outdated = usual->gap == 0 && usual->record > values.record;
    // A key that is always null need not be a number at all, as in "error": null.
    const bool is_unused = values.finite == 0 && !values.has_nan && has_finite_loss_;
    if (is_outdated || is_unused) health.state = FieldHealth::kFinite;
    // A script that stops at its first NaN reports it in a sentence after its steps.
    if (const auto nan = last_nans_.find(health.key);
        nan != last_nans_.end() && nan->second > last_step_line_ && &values == usual &&
        values.finite >= kFewestValues && nan->second > values.last_line &&
        health.state < FieldHealth::kLastNotFinite) {
      health.state = FieldHealth::kLastNotFinite;
      health.line = nan->second;
    }
  }
  return all;
}

std::optional<Note> health_warning(std::span<const FieldHealth> fields,
                                   std::span<const StatedReading> stated) {
  std::vector<std::string> losses;
  for (const StatedReading& reading : stated)
    if (!reading.loss.empty()) losses.push_back(reading.loss);
  const auto order = [](const FieldHealth& of) {
    return std::tuple(-of.state, of.line, std::string_view(of.name));
  };
  const FieldHealth* worst = nullptr;
  std::vector<std::string> unseen = losses;
  for (const FieldHealth& field : fields) {
    std::erase(unseen, field.key);
    if ((losses.empty() || field.is_nan_count || std::ranges::count(losses, field.key) > 0) &&
        (worst == nullptr || order(field) < order(*worst)))
      worst = &field;
  }
  if (!unseen.empty())
    return warning_note(kLossMissing, "--measured-as loss=" + unseen.front() +
                                          " names no field that the log has three times or more");
  if (worst == nullptr || worst->state == FieldHealth::kFinite) return std::nullopt;
  constexpr std::array kEndings = {"",
                                   " for a while, and recovers",
                                   ", or missing, until the end of the table",
                                   " in its last report",
                                   " in every report",
                                   " until the end of the log"};
  const std::string line = std::to_string(worst->line);
  std::string text = quoted_field(worst->name) +
                     (worst->is_nan_count ? " is above 0" : " is not finite") +
                     kEndings[worst->state] + (worst->line > 0 ? " (from line " + line + ")" : "");
  if (worst->state != FieldHealth::kRecovered && losses.empty() && !worst->is_nan_count)
    text += "; to judge only another field, add --measured-as loss=FIELD";
  return warning_note(worst->state == FieldHealth::kRecovered  ? kRecoveredValue
                      : worst->state == FieldHealth::kDiverged ? kLossNotFinite
                                                               : kLossMissing,
                      text, {{"line", line}, {"field", name_key(worst->name)}});
}

}  // namespace stepcast
