// The costs of an MoE layer's kernels and token dispatcher, given a software stack's options.
#pragma once

#include "sim/compute/kernels.h"
#include "sim/cost/network_profile.h"
#include "sim/cost/stack_profile.h"

namespace stepcast {

/// Returns the number of experts in a grouped GEMM minus one, or 0 for any other kernel.
double further_experts(const Kernel& kernel);

/// Returns the throughput of a GEMM relative to a plain one of its shape: 1 unless it is grouped.
double grouped_efficiency(const Kernel& kernel, const StackProfile& stack);

/// Returns how many kernels the stack launches where the program has one; 1 outside MoE layers.
double launches_of(const Kernel& kernel, const StackProfile& stack);

/// Returns the CPU time of a kernel for experts and routing, in addition to its launches.
Seconds moe_issue_time(const Kernel& kernel, const StackProfile& stack);

/// Returns the bytes that the stack moves for a kernel, relative to a fused permutation; 1 for
/// kernels that do not permute tokens.
double moe_traffic_factor(const Kernel& kernel, const StackProfile& stack);

/// Returns `network` with its all-to-all efficiency and latencies replaced by those of the
/// "by_node" MoE dispatcher (DeepEP), which communicates from its own kernels.
NetworkProfile for_by_node(NetworkProfile network, const StackProfile& stack);

}  // namespace stepcast
