// Handles training steps that differ because some blocks of ops run only every N steps
// (Block::period). A program then represents all steps of a period, and these functions select one
// of them.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/program/job.h"

namespace stepcast {

/// Returns whether the ops of `block` run in training step `step`, counted from 1.
inline bool runs_in(const Block& block, std::int64_t step) {
  return step % block.period == block.turn && step >= block.first &&
         (block.last == 0 || step <= block.last);
}

/// A class of training steps that run identical ops, in a program whose steps repeat periodically.
struct AlikeSteps {
  std::int64_t first = 1;  ///< number of the first step in the class
  std::int64_t times = 1;  ///< number of steps of the class in one period
};

/// Groups the job's training steps by the blocks of ops that they run, and returns the groups in
/// the order of their first steps; a single one if all steps are identical. Only the steady state
/// counts: steps before the last `Block::first` are excluded.
std::vector<AlikeSteps> kinds_of_steps(const Job& job);

/// These two functions return the program or the job of training step `step`, without the calls to
/// periodic blocks that this step skips.
Program program_of_step(Program program, std::int64_t step);
Job job_of_step(Job job, std::int64_t step);
/// Returns the job with the ops removed from the periodic blocks that training step `step` skips.
/// Unlike in job_of_step(), calls and ops keep their numbers.
Job job_with_blocks_of_step(Job job, std::int64_t step);
/// Returns whether training step `step` skips none of the job's calls, so that job_of_step() would
/// change nothing.
bool runs_all_blocks(const Job& job, std::int64_t step);

}  // namespace stepcast
