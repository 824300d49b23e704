#include "sim/apps/judge/verdict/causes/symptoms.h"

#include <algorithm>
#include <cmath>

#include "sim/base/numerics/portable_math.h"
#include "sim/base/printed.h"

namespace stepcast {
namespace symptoms {
namespace {

using enum Symptom::Unit;

double quotient(double part, double whole) { return whole > 0 ? part / whole : 0; }

template <double StepState::*field>
double field_of(const StepState& state) {
  return state.*field;
}
template <double StepState::*pace>
double bandwidth_of(const StepState& state) {
  return quotient(1, state.*pace);
}
template <double StepState::*part>
double per_gemm_time(const StepState& state) {
  return quotient(state.*part, state.gemm);
}

template <double StepState::*part>
double share_of_compute(const StepState& state) {
  return quotient(state.*part, state.compute());
}

double communicating_share(const StepState& state) {
  return quotient(state.communication, state.step());
}
double idling_share(const StepState& state) {
  return quotient(state.idle + state.data_wait, state.step());
}
double data_share(const StepState& state) { return quotient(state.data_wait, state.step()); }
double share_without_data(const StepState& state) { return 1 - data_share(state); }
double communication_per_compute(const StepState& state) {
  return quotient(state.communication, state.compute());
}
double idle_per_compute(const StepState& state) {
  return quotient(state.idle + state.data_wait, state.compute());
}

/// A healthy GPU under load is assumed to run at 90 % of its maximum clock.
double clock_share(const StepState& state) { return 0.9 * state.clock; }

/// nvidia-smi counts a GPU as utilized while it waits in a kernel of NCCL.
double utilized_share(const StepState& state) {
  return quotient(state.compute() + state.communication, state.step());
}

/// A GPU is assumed to draw 20 % of its rated power while it waits, and 90 % while it computes at
/// its usual clock.
double power_share(const StepState& state) {
  return 0.2 + 0.7 * quotient(state.compute(), state.step()) * state.clock * state.clock;
}

double memory_in_use(const StepState& state) { return std::min(state.device, state.capacity); }

double memory_outside_allocator(const StepState& state) {
  return std::clamp(state.device - state.reserved, 0.0, state.capacity);
}

/// A job that runs out of memory stops before its tensors reach their peak.
double tensors_reached(const StepState& state) {
  return state.allocated * quotient(memory_in_use(state), state.device);
}

}  // namespace

const Symptom kSpread{
    "spread", "step times vary by {}", kPercent, field_of<&StepState::spread>, 0.55, 0.03};
const Symptom kDataWait{"data_wait", "{} of a step waits for data", kPercent, data_share, 0.3, 0.06,
                        0.95};
const Symptom kSamples{"samples_per_step", "{} samples per step", kCount,
                       field_of<&StepState::samples>, 0.04};
const Symptom kTokens{"tokens_per_step", "{} tokens per step", kCount, field_of<&StepState::tokens>,
                      0.06};

const Symptom kSyntheticData{"synthetic_data", "{} on synthetic data", kShareOfStep,
                             share_without_data, 0.035};
const Symptom kOneNode{"one_node", "{} on one node", kShareOfStep,
                       field_of<&StepState::on_one_node>, 0.09};
const Symptom kOneGpu{"one_gpu", "{} on one rank", kShareOfStep, field_of<&StepState::on_one_gpu>,
                      0.09};
// A benchmark may run in another environment than the job, and so miss the fault.
const Symptom kNodeBusbw{
    "node_busbw", "busbw {} in a node", kBandwidth, bandwidth_of<&StepState::node_pace>, 0.18, 0,
    0.95};
const Symptom kNetworkBusbw{"network_busbw",
                            "busbw {} between nodes",
                            kBandwidth,
                            bandwidth_of<&StepState::network_pace>,
                            0.18,
                            0,
                            0.95};

const Symptom kSockets{"sockets", "NCCL on {}", kTransport, field_of<&StepState::sockets>, 0.1,
                       1,         0.97};

const Symptom kClock{"clock", "clocks at {} of their maximum", kPercent, clock_share, 0.09};
const Symptom kSlowestClock{"slowest_clock",
                            "one GPU at {} of the others' clock",
                            kPercent,
                            field_of<&StepState::slowest_clock>,
                            0.04,
                            0,
                            0.7};
const Symptom kUtilization{
    "utilization", "GPU utilization {}", kPercent, utilized_share, 0.08, 0.1};
const Symptom kPower{"power", "GPUs draw {} of their rated power", kPercent, power_share, 0.18};
const Symptom kDeviceMemory{"device_memory", "{} of GPU memory in use", kBytes, memory_in_use,
                            0.15};

const Symptom kCommunication{"communication",
                             "{} of a step waits for other ranks",
                             kPercent,
                             communication_per_compute,
                             0.3,
                             0.1,
                             1,
                             communicating_share};
const Symptom kIdle{
    "idle",      "no kernel runs for {} of a step", kPercent, idle_per_compute, 0.35, 0.12, 1,
    idling_share};
const Symptom kImbalance{"imbalance", "one rank needs {} of the others' time", kPercent,
                         field_of<&StepState::imbalance>, 0.06};
const Symptom kWork{"flops", "{} per rank and step", kFlops, field_of<&StepState::flops>, 0.1};
const Symptom kGemmBits{"gemm_bits", "GEMMs in {} bits", kCount, field_of<&StepState::gemm_bits>,
                        0.12};
const Symptom kAttention{"attention", "fused attention is {} of compute",
                         kPercent,    per_gemm_time<&StepState::attention>,
                         0.18,        0.02,
                         1,           share_of_compute<&StepState::attention>};
const Symptom kMemoryBound{"memory_bound",
                           "elementwise kernels are {} of compute",
                           kPercent,
                           per_gemm_time<&StepState::memory_bound>,
                           0.25,
                           0.03,
                           1,
                           share_of_compute<&StepState::memory_bound>};

const Symptom kPeakTensors{"peak_tensors", "{} of tensors at the peak", kBytes, tensors_reached,
                           0.07};
const Symptom kResidentTensors{"resident_tensors", "{} of tensors between steps", kBytes,
                               field_of<&StepState::resident>, 0.08};
// The offset allows for the CUDA context and NCCL's buffers, which vary by gigabytes.
const Symptom kForeignMemory{"foreign_memory",
                             "{} used outside the run's allocator",
                             kBytes,
                             memory_outside_allocator,
                             0.2,
                             4e9};
const Symptom kCapacity{"capacity", "a GPU of {}", kBytes, field_of<&StepState::capacity>, 0.04};

}  // namespace symptoms

double Symptom::score(double value) const {
  constexpr double kLeastValue = 1e-9;
  return natural_log(std::max(value + offset, kLeastValue)) / sigma;
}

std::string Symptom::value_text(double value, double step) const {
  if (unit == Unit::kPercent) return printed("%.0f %%", 100 * value);
  if (unit == Unit::kTransport) return value > 0 ? "sockets" : "RDMA";
  if (unit == Unit::kFlops) return to_text(Flops(value));
  if (unit == Unit::kCount) return with_thousands(value);
  if (unit == Unit::kBytes) return to_text(Bytes(std::llround(value)));
  return unit == Unit::kBandwidth ? to_text(BytesPerSec(value)) : to_text(Seconds(value * step));
}

std::string Symptom::text(double value, double step) const {
  return with_value(wording, value_text(value, step));
}

double SymptomReading::likelihood(const StepState& faulty, const StepState& healthy) const {
  const auto density_in = [&](const StepState& state) {
    const double error = symptom->score(value) - symptom->score(symptom->expected(state));
    return heavy_tailed_density(error / looseness) / looseness;
  };
  const double shows = coverage * symptom->visibility;
  return shows * density_in(faulty) + (1 - shows) * density_in(healthy);
}

std::string with_value(std::string_view wording, const std::string& value) {
  std::string text(wording);
  const std::size_t place = text.find("{}");
  return place == std::string::npos ? text : text.replace(place, 2, value);
}

}  // namespace stepcast
