// What the cells of a published step mean in the words of a scenario, and which rows say something
// that no scenario can. Each function gives nothing for a cell that it does not know.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>

#include "sim/ledger/step_row.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

bool is_one_of(const std::string& text, std::initializer_list<std::string_view> names);
std::optional<std::int64_t> whole_number(const std::string& text);
const Precision* precision_of(const std::string& name);
std::optional<std::int64_t> zero_stage_of(const std::string& sharding);
/// Reads what plans spell, and the table's own names for torchtitan's two kinds of selective
/// recomputation, which are by operator and of every second layer.
std::optional<RecomputeChoice> recompute_of(const std::string& text);

bool is_interleaved(const std::string& schedule);
/// A schedule as tables call it, and as plans spell it.
struct PublishedSchedule {
  std::string_view name, plan;
  /// Published for runs whose optimizer does not wait for the norm of all gradients.
  bool post_validation = false;
};
const PublishedSchedule* find_published(const std::string& name);

/// Returns everything in a row that no scenario can say, or that has to be published and was not;
/// empty where there is nothing. With `has_model` the row names the file of a model, and with
/// `has_like` a shipped mixture says what its columns leave out.
std::string objections_to(const StepRow& row, bool has_model, bool has_like);

}  // namespace stepcast
