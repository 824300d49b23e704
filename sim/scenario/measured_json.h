// The measurements of a scenario in JSON: `measured` for the user's own run, `published` for a run
// from the literature. Both have the same fields.
#pragma once

#include "sim/base/json_fields.h"
#include "sim/base/json_writer.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The `source` of figures that the user has written into a scenario without one.
inline constexpr std::string_view kTypedSourceMark = "the scenario";

/// Appends a remark for people to the `source` of figures from a log: "run.log (remark)".
void add_source_remark(Published& figures, std::string_view remark);
/// These two functions record that the measured run's options were guessed, or that its memory
/// measurement is incomplete. Each sets a member of `figures`, and appends a marker to its
/// `source`, which is how a scenario file stores the fact.
void mark_as_guessed(Published& figures, const std::string& options);
void mark_memory_as_partial(Published& figures, PartialMemory reason);

/// Returns whether `source` is the file name `log`, with or without remarks and marks.
bool source_names_log(const std::string& source, const std::string& log);

/// Reads `measured` or `published` from the fields of a scenario that has `num_gpus` ranks. Returns
/// empty figures if it has neither.
Published read_measurements(Fields& scenario, std::int64_t num_gpus, Problems& problems);

/// Writes `figures`, with their key, as a member of a scenario.
void write_measurements(JsonWriter& json, const Published& figures);

}  // namespace stepcast
