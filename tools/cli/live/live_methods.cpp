// stepcast methods: trains one small model with several methods, and predicts each method's step
// time on a cluster.
#include <memory>

#include "kernels/runtime/live/batch_source.h"
#include "kernels/runtime/training/training_config.h"
#include "sim/model/optimizers.h"
#include "sim/predict/load/methods.h"
#include "sim/report/report_json.h"
#include "sim/report/weak_grounds.h"
#include "sim/stepcast.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/answer.h"
#include "tools/cli/common/memory_fit.h"
#include "tools/cli/common/output.h"
#include "tools/cli/live/live_batches.h"
#include "tools/cli/live/live_device.h"
#include "tools/cli/live/live_ranks.h"
#include "tools/cli/results/method_curves.h"

namespace stepcast::cli {
namespace {

struct MethodsArguments : FormatArguments {
  std::string file, device = "auto", svg;
  std::int64_t steps = 100;
  std::uint64_t seed = 1;
};

/// Throws unless all methods train with the same global batch size and sequence length, and warns
/// unless they are also predicted with the same.
void check_alike(const MethodComparison& comparison) {
  const Method& first = comparison.methods.front();
  const auto batch_of = [](const Scenario& scenario) {
    return std::to_string(scenario.training.global_batch_size) + " sequences of " +
           std::to_string(scenario.training.seq_len) + " tokens";
  };
  for (const Method& method : comparison.methods) {
    const auto difference = [&](const char* verb, const Scenario Method::*scenario) {
      return comparison.file + ": method \"" + method.name + "\" " + verb + " on " +
             batch_of(method.*scenario) + " in a step, and \"" + first.name + "\" on " +
             batch_of(first.*scenario) + ": their steps can't be compared";
    };
    if (batch_of(method.trained) != batch_of(first.trained))
      throw Error(ErrorKind::kInput, difference("trains", &Method::trained));
    if (batch_of(method.asked) != batch_of(first.asked))
      print_note(warning_note("unequal_batches", difference("is predicted", &Method::asked)));
  }
}

/// Trains with `method`, and stores its losses and the bytes that it sends in `curve`.
void train(const Method& method, const MethodsArguments& arguments, const Library& library,
           MethodCurve& curve, std::string& device) {
  const Scenario& scenario = method.trained;
  const Job job = build_programs(scenario);
  require_fit(scenario, predict_memory(scenario, job));
  const std::unique_ptr<LiveRanks> ranks = live_ranks(true, 10);
  const ChosenDevice chosen =
      choose_device({.device = arguments.device}, *ranks, scenario, job, library);
  device = chosen.name;
  const std::unique_ptr<BatchSource> batches = live_batches("", false, scenario, arguments.seed);
  const double rate =
      method.learning_rate.value_or(find_optimizer(scenario.training.optimizer).learning_rate);
  const LiveOutcome outcome = ranks->run(job, {.platform = chosen.platform.get(),
                                               .batches = batches.get(),
                                               .adam = {.learning_rate = rate},
                                               .seed = arguments.seed,
                                               .steps = arguments.steps,
                                               .keeps_channels = true});
  if (!outcome.failure.empty())
    throw Error(ErrorKind::kLiveRank, "method \"" + method.name + "\": " + outcome.failure);
  curve.losses = outcome.losses(job);
  double sent = 0;
  for (std::size_t step = 0; step < curve.losses.size(); ++step) {
    for (const RankRecords& rank : outcome.ranks)
      for (const ChannelUse& use : rank.channels[step])
        sent += use.sent / static_cast<double>(outcome.ranks.size());
    curve.sent.push_back(sent);
  }
}

int methods_command(const MethodsArguments& arguments) {
  const Library library = find_library();
  const MethodComparison comparison = load_methods(arguments.file, library);
  check_alike(comparison);
  MethodCurves curves{
      .name = comparison.name, .measured_on = {}, .predicted_for = {}, .methods = {}};
  for (const Method& method : comparison.methods) {
    const Report report = predict(method.asked).report;
    curves.methods.push_back(
        {.name = method.name,
         .losses = {},
         .sent = {},
         .step = report.expected_step_time,
         .prediction = {step_time_figures(report), noted(notes_of(method.asked, report))}});
  }
  std::string device;
  for (std::size_t m = 0; m < curves.methods.size(); ++m)
    train(comparison.methods[m], arguments, library, curves.methods[m], device);
  const Scenario &trained = comparison.methods.front().trained,
                 &asked = comparison.methods.front().asked;
  curves.measured_on = trained.model.name + " on " + device + ", " +
                       std::to_string(trained.num_gpus) + " ranks, seed " +
                       std::to_string(arguments.seed);
  curves.predicted_for = asked.model.name + " on " + std::to_string(asked.num_gpus) + " x " +
                         asked.topology.device.name;
  print_answer(methods_answer(curves), arguments, {.is_long_work = true, .is_whole = true});
  if (!arguments.svg.empty()) write_output(arguments.svg, methods_svg(curves));
  return 0;
}

}  // namespace

void add_methods(Options& options, std::function<int()>& run) {
  const auto arguments = std::make_shared<MethodsArguments>();
  options
      .add("file", arguments->file,
           "the shipped comparison `optimizers` or `sites`, or a file with the training methods to "
           "compare, a small scenario to train them on, and a full-size scenario to predict their "
           "step times on")
      .required();
  options.add("--steps", arguments->steps, "training steps per method (default: 100)")
      .between(1, 1'000'000);
  options.add("--seed", arguments->seed, "random seed for weights and data (default: 1)")
      .number_in(0, 9007199254740992.0);
  options.add("--device", arguments->device, "as in stepcast live (default: auto)")
      .one_of({"cpu", "cuda", "auto"});
  options.add("--svg", arguments->svg, "plot the loss against steps, bytes sent and predicted time")
      .writes_file();
  arguments->declare_format(options);
  run = [arguments] { return methods_command(*arguments); };
}

}  // namespace stepcast::cli
