// Steps that differ: some blocks run only every N steps (Block::period). A program then represents
// all steps of a period, and these functions select one of them.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/program/job.h"

namespace stepcast {

/// Steps are counted from 1.
inline bool runs_in(const Block& block, std::int64_t step) {
  return step % block.period == block.turn && step >= block.first &&
         (block.last == 0 || step <= block.last);
}

/// The steps of a period that run the same blocks.
struct AlikeSteps {
  std::int64_t first = 1;  ///< the number of the first of them
  std::int64_t times = 1;  ///< how many there are in a period
};

/// Returns the kinds of steps, ordered by their first step; a single one if all steps are
/// identical. Only the steady state counts: steps before the last `Block::first` are excluded.
std::vector<AlikeSteps> kinds_of_steps(const Job& job);

/// Return the program or the job of one step, without the calls that this step skips.
Program program_of_step(Program program, std::int64_t step);
Job job_of_step(Job job, std::int64_t step);
/// Returns the job with the blocks that the step skips emptied. Unlike in job_of_step(), calls and
/// ops keep their numbers.
Job job_with_blocks_of_step(Job job, std::int64_t step);
/// Returns whether job_of_step() would leave the job as it is.
bool runs_all_blocks(const Job& job, std::int64_t step);

}  // namespace stepcast
