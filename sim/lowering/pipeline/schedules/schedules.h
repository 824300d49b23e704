// The schedule generators listed in schedules.cpp, one per file.
#pragma once

#include "sim/lowering/pipeline/schedules.h"

namespace stepcast {

/// All forward passes, then all backward passes (Huang et al. 2019). Bubble (p-1)/m of the ideal
/// time.
std::vector<Action> gpipe(const StagePosition& at);
/// 1F1B: one warm-up forward pass per later stage, then alternating forward and backward passes
/// (PipeDream-flush; Narayanan et al. 2021a). Bubble (p-1)/m, at most p microbatches in flight.
std::vector<Action> one_f_one_b(const StagePosition& at);
/// 1F1B over v chunks per stage, microbatches in groups (Narayanan et al. 2021b, section 2.2, as in
/// Megatron-LM). Bubble (p-1)/(m v). Where StagePosition::group is 0, microbatches must be a
/// multiple of the stages: Error(kUnsupported) otherwise.
std::vector<Action> interleaved(const StagePosition& at);
/// 1F1B with a split backward pass: stage r defers a microbatch's weight gradients by r backward
/// passes, to fill bubbles (Qi et al. 2023, ZB-H1). Bubble (p-1)(F+I-W), at most p microbatches in
/// flight on every stage.
std::vector<Action> zb_h1(const StagePosition& at);
/// Two chunks per stage in a V (Qi et al. 2024, ZB-V). With F = I = W of a chunk no stage waits
/// between its first pass and its last; 2p chunks in flight on every stage.
std::vector<Action> zb_v(const StagePosition& at);
/// ZB-H1 with twice the warm-up (Qi et al. 2023, ZB-H2): no stage waits between its first pass and
/// its last where F = I = W, and each has 2p - 1 microbatches in flight.
std::vector<Action> zb_h2(const StagePosition& at);
/// Two chunks per stage in a V, forward and backward passes in pairs (DualPipe's README,
/// "DualPipeV"; the orders of dualpipe/dualpipev.py). At least 2p microbatches.
std::vector<Action> dualpipe_v(const StagePosition& at);
/// Two model copies, one from each end of the pipeline, with half of the microbatches each
/// (DeepSeek-V3, section 3.2.1). Bubble (p/2 - 1)(F + B - 3W), p + 1 microbatches in flight.
/// Requires even numbers of stages and microbatches, and at least 2p microbatches.
std::vector<Action> dualpipe(const StagePosition& at);
/// The passes listed in the plan's schedule file.
std::vector<Action> listed(const StagePosition& at);

}  // namespace stepcast
