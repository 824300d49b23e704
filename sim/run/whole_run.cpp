#include "sim/run/whole_run.h"

#include <algorithm>
#include <cmath>
#include <limits>

#include "sim/base/numerics/portable_math.h"

namespace stepcast {
namespace {

constexpr double kDay = 86400;
constexpr double kHoursOfYear = 8760;

/// Returns the job's mean time between failures. Failure rates are given for nodes of 8 GPUs, and
/// scale with a node's GPU count.
Seconds between_failures(const RunSettings& settings, const RunStep& step) {
  const double per_day =
      settings.failures_per_node_day * step.nodes * std::max(step.gpus_per_node, 1.0) / 8;
  if (per_day == 0) return Seconds(std::numeric_limits<double>::infinity());
  return Seconds(kDay / per_day);
}

}  // namespace

WholeRun whole_run(const RunSettings& settings, const RunStep& step) {
  WholeRun run;
  run.tokens = settings.tokens;
  run.steps = std::ceil(settings.tokens / step.tokens);
  if (settings.counts_epochs()) {
    // Round up the steps per epoch: as in Transformers' Trainer, the samples left at the end of an
    // epoch form one more, smaller batch.
    run.steps = std::ceil(settings.epochs * std::ceil(settings.samples / step.samples));
    run.tokens = std::round(settings.epochs * settings.samples / step.samples * step.tokens);
  }
  run.training = step.time * run.steps * (1 + settings.evaluation);
  run.between_failures = between_failures(settings, step);
  const FailureModel model{.between_failures = run.between_failures,
                           .restart = settings.restart,
                           .blocking = settings.checkpoint_blocking};
  run.checkpoint_interval = settings.checkpoint_interval > Seconds(0)
                                ? settings.checkpoint_interval
                                : std::min(best_checkpoint_interval(model), run.training);
  run.checkpoint_interval =
      std::max({run.checkpoint_interval, settings.checkpoint_save, Seconds(1)});
  const Goodput shares = goodput(model, run.checkpoint_interval);
  const double planned = settings.planned_stops_per_day * settings.restart.value() / kDay;
  run.ends = shares.progress > 1e-6 && planned < 1;
  run.time = run.ends ? run.training * (1 / (shares.progress * (1 - planned)))
                      : Seconds(std::numeric_limits<double>::infinity());
  const Seconds without_stops = run.time * (1 - planned);
  run.saving = without_stops * shares.saving;
  run.repeated = without_stops * shares.repeated;
  run.restarts = without_stops * shares.restarts;
  run.planned_stops = run.time * planned;
  run.setup = settings.setup.value_or(Seconds(0));
  run.time += run.setup;
  const double gpus = (step.nodes + static_cast<double>(settings.spare_nodes)) * step.gpus_per_node;
  const Seconds billed = std::max(run.time, settings.min_rental.value_or(Seconds(0)));
  run.rent = step.rent_per_gpu_hour * billed * gpus;
  run.network = step.network_price * run.time;
  run.energy = step.power * run.time;
  return run;
}

/// The capital cost is an annuity over the hardware's lifetime. Its present value is the purchase
/// price minus the discounted resale value.
OwnedHour owned_hour(const Ownership& own) {
  const double discount = exponential(-own.years * natural_log(1 + own.interest));
  const double yearly = own.interest > 0 ? own.interest / (1 - discount) : 1 / own.years;
  const double hours = own.gpus_per_node * kHoursOfYear;
  OwnedHour hour;
  hour.capital = DollarsPerHour(own.capital.value() * yearly * (1 - own.resale * discount) / hours);
  hour.operation = DollarsPerHour(own.capital.value() * own.operation / hours);
  hour.energy =
      DollarsPerHour((own.electricity_price * (own.power_per_gpu * Seconds(3600))).value());
  return hour;
}

}  // namespace stepcast
