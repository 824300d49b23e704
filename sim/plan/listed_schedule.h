// A pipeline schedule read from a file: the ordered passes of every stage, in the format of
// torchtitan's pipeline_parallel_schedule_csv. A "part" is a virtual stage.
//
//   0F0,0F1,0B0,0B1     one row per stage; "2I7" computes the input gradients of part 2 for
//   1F0,1B0,1F1,1B1     microbatch 7, "2W7" its weight gradients, and "2B7" both
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/plan/plan.h"

namespace stepcast {

struct ListedPass {
  char what = 'F';  ///< F: forward, I: input gradients, W: weight gradients, B: I and W
  std::uint32_t part = 0;
  std::uint32_t microbatch = 0;
  std::uint32_t column = 0;  ///< the pass's column in the CSV file, 1-based
  /// Set on the first of two passes that run overlapped: "(0F3;7B1)OVERLAP_F_B".
  bool one_with_next = false;
};

struct ListedSchedule {
  std::string file, text;
  std::vector<std::vector<ListedPass>> stages;
  std::vector<std::uint32_t> rows;  ///< each stage's row in the file, 1-based
  std::uint32_t num_parts = 0;
  std::uint32_t num_microbatches = 0;
  bool splits_backward = false;  ///< the file has separate input- and weight-gradient passes
  /// Whether virtual stages are placed in a V shape; otherwise they are placed round-robin.
  bool turns_back = false;

  std::uint32_t stage_of(std::uint32_t part) const;
  std::uint32_t chunks() const { return num_parts / static_cast<std::uint32_t>(stages.size()); }
};

/// Returns whether a schedule name refers to a file.
bool is_schedule_file(const std::string& schedule);

/// Reads a pipeline schedule from a CSV file and verifies that it completes: every pass appears
/// once, on the rank of its virtual stage and after its dependencies, and stages do not deadlock.
/// Throws Error(kInput) with the row and column of each error, or Error(kIo).
ListedSchedule read_schedule_file(const std::string& file);
/// Parses a pipeline schedule from the CSV `text` and verifies that it completes, with the checks
/// of read_schedule_file(). `file` names the text in error messages.
ListedSchedule read_schedule(const std::string& file, const std::string& text);

/// Returns the rows of the schedule's file as a JSON list of strings, for plan.schedule_rows.
std::string schedule_rows_json(const ListedSchedule& listed);

/// Checks that the schedule file has the same numbers of stages, virtual stages and microbatches as
/// the plan, and returns a problem for each mismatch.
std::vector<Problem> check_listed(const ListedSchedule& listed, const Plan& plan,
                                  std::int64_t microbatches);

}  // namespace stepcast
