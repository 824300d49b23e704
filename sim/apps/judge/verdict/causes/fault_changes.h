// The ways in which a fault changes a job. cause_groups.h assigns them to causes.
#pragma once

#include "sim/apps/judge/verdict/causes/step_state.h"

namespace stepcast::faults {

// These functions change a job before it is simulated. `factor` is the fault's severity, usually
// how many times as long something takes. They return false if the job cannot have the fault.

bool slow_network(SlowCluster& job, double factor);
/// Replaces the network profile with `tcp`, and slows the NICs to the host's limit over `factor`.
bool use_sockets(SlowCluster& job, double factor, const NetworkProfile& tcp);
bool slow_node_links(SlowCluster& job, double factor);
bool lose_overlap(SlowCluster& job, double factor);
bool slow_all_kernels(SlowCluster& job, double factor);
bool slow_tensor_cores(SlowCluster& job, double factor);
bool slow_attention(SlowCluster& job, double factor);
bool slow_memory_bound(SlowCluster& job, double factor);
bool slow_experts(SlowCluster& job, double factor);
bool slow_cpu(SlowCluster& job, double factor);
bool slow_offload(SlowCluster& job, double factor);
bool toggle_fused_attention(SlowCluster& job, double factor);
bool use_precision(SlowCluster& job, Dtype precision);
bool scale_accumulation(SlowCluster& job, double factor);
/// Scales the microbatch, and with it the global batch.
bool scale_microbatch(SlowCluster& job, double factor);
bool scale_sequences(SlowCluster& job, double factor);
bool pad_to_maximum(SlowCluster& job, double factor);
bool use_recompute(SlowCluster& job, Recompute recompute);
bool use_zero_stage(SlowCluster& job, std::int64_t stage);
bool toggle_offload(SlowCluster& job, double factor);
bool toggle_master_weights(SlowCluster& job, double factor);
bool toggle_chunked_loss(SlowCluster& job, double factor);

// These functions add the effects that the simulator does not model to a simulated state.

/// Turns the state after slow_all_kernels() into that of a job with one slow rank. All ranks wait
/// for that one, so the step is about as long, and the simulation can still fold the ranks.
void confine_to_one_rank(StepState& state, double factor, double ranks);
void lower_clock(StepState& state, double factor);
/// These five make the step `factor` times as long.
void wait_for_data(StepState& state, double factor);
void wait_for_link(StepState& state, double factor);
void stall_host(StepState& state, double factor);
void stretch_step(StepState& state, double factor);
void repeat_step(StepState& state, double factor);
/// Fills the device with cached blocks, and makes the step `factor` times as long.
void exhaust_memory(StepState& state, double factor);
/// These three multiply the device's memory by `factor`: through another process, through the
/// allocator's cache, and through the job's tensors.
void occupy_device(StepState& state, double factor);
void fragment_memory(StepState& state, double factor);
void scale_tensors(StepState& state, double factor);

}  // namespace stepcast::faults
