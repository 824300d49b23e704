#include "sim/apps/fit/validation/tables/step_notes.h"

#include <algorithm>
#include <map>

#include "sim/apps/fit/validation/tables/data_tables.h"
#include "sim/apps/fit/validation/tables/note_phrases.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"

namespace stepcast {
namespace {

// The phrases that are recognized in the `notes` column, in addition to those in data/phrases.csv.
// They are part of the documented table format.
constexpr std::string_view kReleaseMark = "NeMo ";
constexpr std::string_view kWholeTensorsMark = "whole tensors between stages";
constexpr std::string_view kTokenDropMark = "token-drop";
constexpr std::string_view kNoMtpMark = "w/o MTP";
constexpr std::string_view kHeadDimMark = "heads of ";
constexpr std::string_view kBucketMark = "ddp bucket ";
constexpr std::string_view kDenseLayersMark = "dense_layers=";
constexpr std::string_view kPowerLimitMark = "limited to ";
constexpr std::string_view kWattsMark = " W";
constexpr std::string_view kLocalBatchMark = "local batch per DP rank";

std::optional<double> noted_bucket_mb(std::string_view notes) {
  const std::string_view text = text_after_phrase(notes, kBucketMark).value_or("");
  std::string why;
  const auto size = parse_quantity<Bytes>(text.substr(0, text.find_first_of("Bb") + 1), why);
  return size ? std::optional(static_cast<double>(size->value()) / 1e6) : std::nullopt;
}

}  // namespace

void fill_cells_from_notes(StepRow& row) {
  const auto says = [&](std::string_view phrase) { return states_phrase(row.notes, phrase); };
  const auto list = [&](std::string_view phrase, std::string_view column, std::string value) {
    if (phrase.ends_with(' ')) phrase.remove_suffix(1);
    row.from_notes.push_back({std::string(phrase), std::string(column), std::move(value)});
  };
  const auto set = [&]<typename T>(std::string_view phrase, std::string_view column,
                                   std::optional<T>& cell, T value) {
    cell = value;
    list(phrase, column, number_text(static_cast<double>(value)));
  };
  const std::map<std::string, std::string*> cells = {{"attention", &row.attention},
                                                     {"overlap", &row.overlap},
                                                     {"cp_exchange", &row.cp_exchange},
                                                     {"optimizer", &row.optimizer}};
  for (const CsvCells& phrase : data_rows("phrases"))
    if (std::string& cell = *cells.at(phrase.text("column"));
        cell.empty() && says(phrase.text("published"))) {
      cell = phrase.text("value");
      list(phrase.text("published"), phrase.text("column"), cell);
    }
  const std::string_view release =
      text_after_phrase(row.notes, kReleaseMark).value_or("").substr(0, 5);
  if (row.release.empty() && is_release(release)) {
    row.release = release;
    list(kReleaseMark, "release", row.release);
  }
  if (!row.scatter_gather_p2p && says(kWholeTensorsMark))
    set(kWholeTensorsMark, "scatter_gather_p2p", row.scatter_gather_p2p, false);
  if (!row.capacity_factor && (row.num_experts > 0 || row.ep > 1) && says(kTokenDropMark))
    set(kTokenDropMark, "capacity_factor", row.capacity_factor, 1.0);
  if (!row.mtp_num_layers && says(kNoMtpMark))
    set(kNoMtpMark, "mtp_num_layers", row.mtp_num_layers, std::int64_t{0});
  if (const auto size = count_after_phrase(row.notes, kHeadDimMark); size && !row.head_dim)
    set(kHeadDimMark, "head_dim", row.head_dim, *size);
  if (const auto size = noted_bucket_mb(row.notes); size && !row.ddp_bucket_mb)
    set(kBucketMark, "ddp_bucket_mb", row.ddp_bucket_mb, *size);
  if (const auto layers = count_after_phrase(row.notes, kDenseLayersMark);
      layers || says(std::string(kDenseLayersMark) + "0"))
    set(kDenseLayersMark, "dense_layers", row.dense_layers, layers.value_or(0));
  for (std::string_view rest = row.notes; !rest.empty() && !row.power_limit_watts;) {
    const auto watts = count_after_phrase(rest, kPowerLimitMark);
    rest = text_after_phrase(rest, kPowerLimitMark).value_or("");
    const std::size_t unit = std::min(rest.find_first_not_of("0123456789,"), rest.size());
    if (watts && rest.substr(unit).starts_with(kWattsMark) && rest[unit - 1] != ',')
      set(kPowerLimitMark, "power_limit_watts", row.power_limit_watts, *watts);
  }
  // Set the microbatch size to 1. The batch size that torchtitan publishes is per data-parallel
  // replica, and its pipeline splits that batch into single sequences.
  if (row.pp.value_or(1) > 1 && says(kLocalBatchMark))
    set(kLocalBatchMark, "micro_batch_size", row.micro_batch_size, std::int64_t{1});
}

void PhraseWarnings::add(const StepRow& row) {
  for (const NotedCell& cell : row.from_notes) {
    Use& use = uses_[cell.phrase];
    if (use.rows == 0) use = {.first = cell, .first_line = row.line};
    ++use.rows;
  }
}

std::vector<Note> PhraseWarnings::notes() const {
  std::vector<Note> warnings;
  for (const auto& [phrase, use] : uses_) {
    const std::string line = std::to_string(use.first_line);
    std::string text = "\"" + phrase + "\" in the notes sets " + use.first.column;
    if (use.rows > 1) text += " in " + counted(use.rows, "row") + ", first";
    text += " to " + use.first.value + " on line " + line;
    text += "; if that is wrong, reword or remove the phrase";
    // Suggest filling in a column only if the table has one that overrides the phrase in the notes.
    // The settings listed here have no such column.
    if (!is_listed(use.first.column,
                   "optimizer power_limit_watts dense_layers micro_batch_size upcast_frozen"))
      text += ", or fill in the column " + use.first.column;
    warnings.push_back({.code = "setting_from_notes",
                        .text = text,
                        .fields = {{"phrase", phrase},
                                   {"setting", use.first.column},
                                   {"value", use.first.value},
                                   {"line", line},
                                   {"rows", std::to_string(use.rows)}}});
  }
  return warnings;
}

}  // namespace stepcast
