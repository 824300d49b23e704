// The finished result of a prediction: the simulated step, the distribution of the real step time,
// corrected memory, money and energy. sim/report/ prints it and computes nothing.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "sim/base/note.h"
#include "sim/evidence/evidence.h"
#include "sim/plan/gossip_graphs.h"
#include "sim/predict/hot_links.h"
#include "sim/predict/stage_memory.h"
#include "sim/predict/step_mix.h"
#include "sim/run/whole_run.h"
#include "sim/workload/step_facts.h"

namespace stepcast {

/// One entry in the breakdown of a step: time on the compute stream, averaged over the ranks.
struct Share {
  std::string name;
  Seconds time;
  std::string key = {};  ///< for a wait on a channel: its ChannelRow::report_key, such as "data"
};

/// The job's GPUs of one device type.
struct DeviceUse {
  std::string name;
  std::int64_t gpus = 0;
  Seconds compute;  ///< mean compute time per GPU and step, summed over ranks that share a GPU
};

/// A normal distribution has 90 % of its mass within this many standard deviations of the mean.
inline constexpr double kSigmasOf90Percent = 1.645;

/// The cost of synchronizing several sites (groups of replicas). If the steps differ periodically
/// (program/step_kinds.h), the other figures of a Report are means over a period.
struct SitesReport {
  std::int64_t period = 1;  ///< the number of steps after which the pattern repeats
  Seconds usual_step;       ///< the time of the most frequent kind of step
  Seconds slowest_step;     ///< the time of the slowest kind of step
  Bytes sent;               ///< bytes from one site to the others in a period
  /// How fast the weights converge if each site averages with only a few peers.
  std::optional<GossipSpeed> gossip = {};
  std::int64_t count = 1;  ///< the number of sites
};

/// A switch of the framework that the scenario leaves unset.
struct OpenSwitch {
  std::string key;            ///< as in a stack file
  double relative_sigma = 0;  ///< its contribution to Report::input_sigma, in quadrature
};

struct Report {
  std::shared_ptr<const StepFacts> facts;
  /// The simulated step. Breakdowns, throughput and utilization agree with it.
  Seconds step_time;
  /// The median of the real step time, given the measured runs and the lower bounds below.
  /// Durations, cost and energy derive from it.
  Seconds expected_step_time;
  Seconds step_time_low, step_time_high;  ///< 90 % interval
  Seconds step_time_p25, step_time_p75;   ///< 50 % interval
  double relative_sigma = 0;              ///< standard deviation of ln(real step time)
  /// The simulated step without its wait for the data loader. The evidence corrects this time.
  Seconds busy_time;
  Seconds loader_time;  ///< No step is shorter than the time to load its batch.
  /// A lower bound on the corrected step time, such as the step's FLOPs divided by the GPUs' peak.
  Seconds least_busy_time;
  /// The relative uncertainty from the inputs alone: profiles, unset framework options and ECMP
  /// routes.
  double input_sigma = 0;
  Regime regime;
  Evidence evidence;
  double cpu_load = 0;  ///< the share of the step in which a rank's CPU launches work
  /// The fraction of a captured step in kernels that are timed only by their memory traffic.
  double bytes_only_share = 0;
  double communication_share = 0;  ///< the fraction of the step that is exposed communication
  Grade grade = Grade::kAssumed;
  /// The number of simulated ECMP seeds. `draws_from` and `draws_to` are the 10th and 90th
  /// percentiles of their step times.
  int route_draws = 1;
  Seconds draws_from, draws_to;
  std::vector<std::string> network_notes;  ///< see sim/predict/result/network_notes.h
  /// All warnings about the result: Scenario::input_warnings, `limits` and StepFacts::doubts.
  std::vector<std::string> warnings;
  std::vector<std::string> limits;  ///< the warnings about what the prediction does not cover
  std::string warning;              ///< `limits` as one text
  std::int64_t num_nodes = 1;
  double tokens_per_s = 0;
  double model_flops_utilization = 0;     ///< MFU: model FLOPs / (step time x peak FLOP/s)
  double hardware_flops_utilization = 0;  ///< hfu: GEMM and attention flops as executed
  FlopsPerSec achieved_per_gpu;           ///< model FLOP/s per GPU
  std::vector<Share> compute;             ///< kernel time by class, largest first
  /// Idle time by cause: exposed communication of each process group, the pipeline bubble, and
  /// waits for the CPU and for the last rank.
  std::vector<Share> idle;
  std::vector<HotLink> hot_links;   ///< the busiest link of each tier, busiest first
  std::vector<StageMemory> memory;  ///< one entry per program (pipeline stage)
  std::size_t fullest_stage = 0;    ///< the index in `memory` of the most loaded stage
  Bytes memory_capacity;            ///< the GPU memory available to the most loaded stage
  std::vector<DeviceUse> devices;   ///< indexed by Program::device
  Fit fit = Fit::kFits;
  /// If `fit` is kMayFit: the unmodeled memory optimizations with which the job may fit
  /// (unmodelled_savings()).
  std::vector<std::string> memory_savings;
  Joules energy_per_step;
  Watts average_power;           ///< the whole job's power at the wall
  Dollars rent_per_step;         ///< the price of the step's GPU hours
  Dollars network_per_step;      ///< the job's part of switches, cables and optics
  Dollars electricity_per_step;  ///< the cost of electricity if the cluster were owned
  double steps_per_trillion_tokens = 0;
  std::optional<WholeRun> run = {};       ///< set if the scenario gives the length of the run
  std::optional<SitesReport> sites = {};  ///< set if the plan has several sites
  std::optional<ServersReport> servers = {};
  std::int64_t idle_gpus = 0;  ///< unused GPUs on the job's nodes; cost and energy include them
  std::vector<OpenSwitch> open_switches = {};  ///< the most uncertain one first
  /// The share of the model FLOPs that remains without the scores that a causal mask hides.
  double causal_flops_share = 1;
  /// The index into `memory` of the rank whose memory was measured, if the scenario names one.
  std::optional<std::size_t> measured_stage = {};
  std::string network_profile_note = {};  ///< NetworkProfile::note; empty for a job on one GPU
  /// These are `warnings`, `limits` and `network_notes` with their codes.
  std::vector<Note> coded_warnings = {}, coded_limits = {}, coded_network_notes = {};

  /// Appends to `warnings` and `coded_warnings`.
  void add_warning(const Note& note) {
    warnings.push_back(note.text);
    coded_warnings.push_back(note);
  }

  /// Returns a percentile of the real step time: the one with the standard score (z-score) `score`.
  /// All reported intervals and probabilities come from this distribution.
  Seconds step_time_at(double score) const;
  /// Returns the expected time of a variant of this step, such as one with a faster network, whose
  /// simulation takes `busy` without its wait for the data loader.
  Seconds expected_time_of(Seconds busy) const;
  bool is_limited_by_loader() const { return loader_time >= expected_step_time; }
  /// Returns the factor that turns a simulated throughput or utilization into the expected one.
  double expected_speed() const { return step_time / expected_step_time; }
  /// Return the MFU and the FLOP rate as Megatron-LM logs them, with causal attention halved.
  double causal_mfu() const { return model_flops_utilization * causal_flops_share; }
  FlopsPerSec causal_rate_per_gpu() const { return achieved_per_gpu * causal_flops_share; }
  /// Return the MFU and the throughput of the expected step, which all texts and pages show.
  double expected_mfu() const { return expected_speed() * causal_mfu(); }
  double expected_tokens_per_s() const { return expected_speed() * tokens_per_s; }
};

/// Returns a report with only the memory figures, which need no simulation: memory, fullest_stage,
/// memory_capacity, fit, and devices without their times.
Report memory_report(const Scenario& scenario, const Job& job);

/// Returns the energy at the wall of all GPUs, hosts and the network in one step. `devices` gives
/// the time for which the GPUs compute.
Joules energy_of_step(const Scenario& scenario, Seconds step_time,
                      const std::vector<DeviceUse>& devices);

/// Returns the report of a scenario whose steps and microbatches are all alike.
Report make_report(const Scenario& scenario, const Job& job, const Simulation& simulation);

/// Returns the report of the mean step of `mix`. `memory` is memory_report() of `job`.
Report make_report(const Scenario& scenario, const Job& job, const StepMix& mix,
                   const Report& memory);

/// Scales the report's distribution so that its median is at least `least`, and updates all that
/// follows from it.
void raise_expectation(const Scenario& scenario, Seconds least, Report& report);

}  // namespace stepcast
