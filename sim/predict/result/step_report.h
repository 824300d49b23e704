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

/// Share of the step, of the ranks' compute streams on average.
struct Share {
  std::string name;
  Seconds time;
  std::string key = {};  ///< for a wait on a channel: its ChannelRow::report_key, such as "data"
};

/// The GPUs of one device.
struct DeviceUse {
  std::string name;
  std::int64_t gpus = 0;
  Seconds compute;  ///< mean over them, of the step; of all ranks on a GPU together
};

/// Of a normal distribution 90 % lie within so many standard deviations of the mean.
inline constexpr double kSigmasOf90Percent = 1.645;

/// What several sites cost. Where their steps differ (program/step_kinds.h), all other figures are
/// means over a period.
struct SitesReport {
  std::int64_t period = 1;                 ///< steps
  Seconds usual_step;                      ///< of the kind of step that there is most often
  Seconds slowest_step;                    ///< and of the one that takes longest
  Bytes sent;                              ///< by all ranks of a site to other sites, in a period
  std::optional<GossipSpeed> gossip = {};  ///< how fast they agree, where they talk to a few
  std::int64_t count = 1;                  ///< the number of sites
};

/// A switch of the framework that the scenario leaves unset.
struct OpenSwitch {
  std::string key;            ///< as in a stack file
  double relative_sigma = 0;  ///< what it adds to Report::input_sigma, in quadrature
};

struct Report {
  std::shared_ptr<const StepFacts> facts;
  /// The simulated step. Breakdowns, throughput and utilization agree with it.
  Seconds step_time;
  /// The median of the real step time, given the measured runs and the floors. Durations, money and
  /// energy follow from it.
  Seconds expected_step_time;
  Seconds step_time_low, step_time_high;  ///< 90 % interval
  Seconds step_time_p25, step_time_p75;   ///< 50 % interval
  double relative_sigma = 0;              ///< of the logarithm of the real step time
  /// The simulated step without its wait for the data loader. The evidence corrects this time.
  Seconds busy_time;
  Seconds loader_time;  ///< No step is shorter than the time to load its batch.
  /// No correction makes the step shorter than this, such as its FLOPs at the GPUs' peak rate.
  Seconds least_busy_time;
  /// The relative sigma that the profiles, unset switches and routes state for their own part.
  double input_sigma = 0;
  Regime regime;
  Evidence evidence;
  double cpu_load = 0;          ///< the share of the step in which a rank's CPU launches work
  double bytes_only_share = 0;  ///< of a captured step: its kernels that are timed by bytes alone
  double communication_share = 0;  ///< of the step: compute waits while bytes move
  Grade grade = Grade::kAssumed;
  int route_draws = 1;  ///< of hashed ways; the next two as in Simulation
  Seconds draws_from, draws_to;
  std::vector<std::string> network_notes;  ///< see sim/predict/result/network_notes.h
  /// Why the figures are to be taken with care: the warnings about the inputs, `limits` and the
  /// doubts of `facts`.
  std::vector<std::string> warnings;
  std::vector<std::string> limits;  ///< the warnings about what the prediction does not cover
  std::string warning;              ///< `limits` as one text
  std::int64_t num_nodes = 1;
  double tokens_per_s = 0;
  double model_flops_utilization = 0;     ///< mfu: 3 x forward of the model / (time x peak)
  double hardware_flops_utilization = 0;  ///< hfu: GEMM and attention flops as executed
  FlopsPerSec achieved_per_gpu;           ///< model flops
  std::vector<Share> compute;             ///< by kernel class, largest first
  std::vector<Share> idle;                ///< exposed communication by group, bubble, host, tail
  std::vector<HotLink> hot_links;         ///< the busiest one of each place, busiest first
  std::vector<StageMemory> memory;        ///< by program
  std::size_t fullest_stage = 0;          ///< index into memory
  Bytes memory_capacity;                  ///< of the device that runs the fullest stage
  std::vector<DeviceUse> devices;         ///< by number of the device
  Fit fit = Fit::kFits;
  std::vector<std::string> memory_savings;  ///< unmodelled_savings(), where they decide
  Joules energy_per_step;
  Watts average_power;           ///< of the whole job, at the wall
  Dollars rent_per_step;         ///< GPU hours
  Dollars network_per_step;      ///< the job's part of switches, cables and optics
  Dollars electricity_per_step;  ///< were the cluster owned
  double steps_per_trillion_tokens = 0;
  std::optional<WholeRun> run = {};       ///< where the scenario says how many tokens
  std::optional<SitesReport> sites = {};  ///< where there are several
  std::optional<ServersReport> servers = {};
  std::int64_t idle_gpus = 0;  ///< unused on the job's nodes, and part of money and energy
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

  /// Returns the step time that a real run stays below with the probability normal_below(score).
  /// All ranges and chances come from this distribution.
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

/// Only the memory part (memory, fullest_stage, memory_capacity, fit, devices without their times):
/// needs no simulation.
Report memory_report(const Scenario& scenario, const Job& job);

/// At the wall, of all GPUs, hosts and the network, when each device's GPUs compute for so long in
/// the step.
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
