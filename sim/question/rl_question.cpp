#include "sim/question/rl_question.h"

#include <algorithm>
#include <bit>
#include <filesystem>
#include <map>
#include <numeric>
#include <set>
#include <tuple>

#include "sim/apps/interop/importers/logs/log_measurement.h"
#include "sim/apps/rl/rl/rl_prediction.h"
#include "sim/apps/rl/verl/verl_import.h"
#include "sim/base/file_pieces.h"
#include "sim/base/output/output_path.h"
#include "sim/base/quantity_text.h"
#include "sim/question/assumed_values.h"
#include "sim/question/judged_runs.h"
#include "sim/question/run_checks.h"
#include "sim/scenario/spellings.h"

namespace stepcast {
namespace {

class RlDefaults : AssumedValues {
 public:
  RlDefaults(const OpenQuestion& question, const Library& library)
      : AssumedValues(question, library) {}

  QuestionDefaults choose() && {
    if (question_.accumulation_steps > 0)
      throw Error(ErrorKind::kUsage,
                  "--gradient-accumulation-steps does not apply to RL; use --minibatches");
    // A scenario that already has a separate pool keeps its staleness.
    if (const auto pool = in_file("rl.generation.gpus");
        number_set(question_.flags, "rl.generation.gpus", 0) > 0 &&
        (!pool || pool->as_integer() == 0))
      assume_field("rl.staleness", "1");
    choose_adapters(32);
    if (question_.scenario.empty()) choose_without_file();
    return result();
  }

 private:
  void choose_without_file() {
    const Model model = named_model();
    const Topology topology = named_topology();
    const std::int64_t gpus = choose_gpus(topology);
    const std::int64_t pool = number_set(given_, "rl.generation.gpus", 0);
    const std::int64_t longest = choose_batch(std::max<std::int64_t>(gpus - pool, 1));
    const bool is_megatron = choose_stack(model, topology.device);
    if (topology.device.peak_bf16 == FlopsPerSec{})
      assume("--precision", "training.precision", "fp16");
    if (!question_.needs_plan) return;
    choose_engine(model, topology, pool > 0 ? pool : gpus);
    choose_plan(model, is_megatron, gpus - pool);
    if (pool == 0) assume_field("rl.offload", "true");
    constexpr std::int64_t kUsualBudget = 16384;
    if (!value_set(given_, "plan.micro_batch_size"))
      assume_field("rl.token_budget", std::to_string(std::max(longest, kUsualBudget)));
  }

  /// Chooses defaults for the prompt and response lengths, and for batch sizes that divide evenly
  /// among the trainer's `gpus` GPUs. Returns the maximum prompt length plus the maximum response
  /// length.
  std::int64_t choose_batch(std::int64_t gpus) {
    constexpr std::int64_t kUsualPrompts = 512, kUsualMinibatch = 512;
    const auto power_of_two = [](std::int64_t least) {
      return static_cast<std::int64_t>(std::bit_ceil(static_cast<std::uint64_t>(least)));
    };
    const std::int64_t odd = gpus / std::gcd(gpus, power_of_two(gpus));
    const std::int64_t prompts =
        assume("--prompts", "rl.prompts",
               std::max<std::int64_t>(kUsualPrompts / power_of_two(odd), 1) * odd);
    const std::int64_t samples = assume("--samples-per-prompt", "rl.samples_per_prompt", 8);
    std::int64_t minibatches =
        std::clamp<std::int64_t>(prompts * samples / kUsualMinibatch, 1, prompts);
    const std::int64_t replicas = std::gcd(gpus, prompts * samples);
    while (prompts % minibatches != 0 || prompts * samples / minibatches % replicas != 0)
      --minibatches;
    assume("--minibatches", "rl.minibatches", minibatches);
    constexpr std::int64_t kUsualPrompt = 200, kUsualResponse = 1000;
    const std::int64_t prompt_limit = number_set(given_, "rl.prompt_lengths.max", kUsualPrompt);
    const std::int64_t prompt = assume(
        "--prompt-length", "rl.prompt_lengths.mean",
        prompt_limit >= kUsualPrompt ? kUsualPrompt : std::max<std::int64_t>(prompt_limit / 4, 1));
    const std::int64_t usual_limit = power_of_two(4 * kUsualResponse);
    const std::int64_t limit = number_set(given_, "rl.response_lengths.max", usual_limit);
    const std::int64_t response =
        assume("--response-length", "rl.response_lengths.mean",
               limit == usual_limit ? kUsualResponse : std::max<std::int64_t>(limit / 4, 1));
    return assume("--max-prompt-length", "rl.prompt_lengths.max", power_of_two(4 * prompt)) +
           assume("--max-response-length", "rl.response_lengths.max", power_of_two(4 * response));
  }

  /// Chooses the training software, and returns whether it is Megatron-Core.
  bool choose_stack(const Model& model, const Device& device) {
    const bool needs_megatron =
        model.experts.are_used() ||
        number_set(given_, "plan.tp", 1) * number_set(given_, "plan.pp", 1) > 1;
    const std::string usual = needs_megatron ? "megatron-core" : "transformers";
    assume("--stack", "stack", usual);
    const std::string stack = value_set(given_, "stack").value_or(usual);
    // Default to FlashAttention-2 if the GPU supports it. It requires Ampere or later, which is
    // detected by the GPU's support for bf16.
    if (library_name(stack, library_, &Library::stack_file) == "transformers" &&
        device.peak_bf16 > FlopsPerSec{})
      assume("", "stack.attention", "flash2");
    assume("", "training.loss", "fused");
    const std::optional<Stack> loaded = changed_stack();
    if (!loaded) return false;
    // The stacks of older releases and of forks name no framework.
    const Framework framework = loaded->software.framework;
    return framework == Framework::kMegatron ||
           (framework == Framework::kAny && stack.find("megatron") != std::string::npos);
  }

  /// Chooses the TP size of the generation engine. It is doubled until the 16-bit weights take at
  /// most a third of a GPU's memory, which leaves about as much for the KV cache.
  void choose_engine(const Model& model, const Topology& topology, std::int64_t gpus) {
    std::int64_t tp = 1;
    while (6 * count_parameters(model).total / tp > topology.device.memory_capacity.value() &&
           gpus % (2 * tp) == 0 && why_not_divisible(model, 2 * tp).empty())
      tp *= 2;
    assume("--generation-tp", "rl.generation.tp", tp);
  }

  void choose_plan(const Model& model, bool is_megatron, std::int64_t gpus) {
    if (parse_json_or_text(value_set(given_, "plan").value_or("{}")).member("dp")) return;
    assume("", "plan.zero_stage", is_megatron ? 1 : 3);
    assume("--recompute", "plan.recompute", "full");
    if (number_set(given_, "plan.tp", 1) > 1) assume("", "plan.sequence_parallel", "true");
    if (number_set(given_, "plan.cp", 1) > 1)
      assume("", "plan.cp_exchange", is_megatron ? "ring" : "ulysses");
    if (!is_megatron && number_set(given_, "plan.zero_stage", 3) == 3)
      assume("", "plan.defer_grad_sync", "false");
    if (!is_megatron || !model.experts.are_used()) return;
    assume("--ep", "plan.ep",
           std::gcd(std::max<std::int64_t>(gpus / number_set(given_, "plan.pp", 1), 1),
                    std::gcd<std::int64_t>(model.experts.count, 8)));
    assume("", "plan.etp", 1);
  }
};

ScenarioSource measured_rl_run(const std::string& path, const MeasurementContext& context,
                               std::int64_t response_length) {
  const auto refuse = [&](const std::string& why) {
    throw Error(ErrorKind::kInput, {{.file = path, .message = why}});
  };
  if (is_typed_value(path)) {
    ScenarioSource job = context.job->subject_of(path);
    const LogMeasurement typed =
        typed_measurement(path, job.load_rl(context.library).trainer, context.readings);
    if (typed.times.throughput != RunTimes::Throughput::kNone ||
        typed.figures.step_time == Seconds(0) || typed.figures.peak_memory > Bytes(0))
      refuse(
          "is not a step time, the only figure of an RL run that can be typed; write one such as "
          "95s");
    job.scenario = job.as_argument(context.library);
    job.changes = {R"(rl.measured={"step_time": ")" +
                   number_text(typed.figures.step_time.value(), 12) + " s\"}"};
    return job;
  }
  std::string scenario = path;
  const std::size_t plus = std::filesystem::exists(path) ? std::string::npos : path.rfind('+');
  if (const std::string file = path.substr(0, plus); is_verl_file(file)) {
    if (context.topology.empty())
      refuse("does not name its cluster; run `stepcast import auto " + path +
             " --topology NAME -o " + unused_file_name("run", ".json") +
             "`, and give that file to --measured");
    context.notes.assume("cluster_of_run", path + " is taken to be from the question's cluster",
                         {{"file", path}});
    scenario = import_verl({.file = file,
                            .log = plus == std::string::npos ? "" : path.substr(plus + 1),
                            .options = {.topology = context.topology},
                            .unlogged_length = response_length},
                           context.library)
                   .scenario;
  } else if (!path.ends_with(".json") || !is_rl_scenario(path, context.library)) {
    refuse(
        "is neither a log of verl nor a scenario with rl.measured, and an RL question learns only "
        "from those");
  }
  const RlScenario run = load_rl_scenario(scenario, context.library);
  if (run.rl.measured.step_time == Seconds(0))
    refuse(
        "has no measured step; a log needs a step after the first that has neither a validation "
        "nor a checkpoint");
  return {scenario, context.profiles.changes_for(run.trainer)};
}

/// Returns `path`, or the scenarios and logs in it if it is a folder.
std::set<std::string> rl_files_in(const std::string& path, Notes& notes) {
  if (std::error_code failed; !std::filesystem::is_directory(path, failed)) return {path};
  FoundRuns found;
  find_runs(path, found, notes);
  std::set<std::string> files;
  for (const RunFiles& run : found.runs) {
    const bool needs_script = !run.log.empty() && !run.is_scenario && !run.is_fallback;
    if (run.is_scenario || run.log.empty()) files.insert(run.file);
    if (!run.log.empty()) files.insert(needs_script ? run.file + "+" + run.log : run.log);
  }
  return files;
}

/// Returns a message if the measured phase times are implausible, and "" otherwise. Their sum is
/// allowed to exceed the step time somewhat, because each phase time is a separate median.
std::string wrong_phases_text(const RlSettings& rl, const ByPhase<Seconds>& simulated) {
  constexpr double kMaxRatioToStep = 1.5;
  const MeasuredPhases& measured = rl.measured;
  const Seconds training = measured.log_probs + measured.reference + measured.update;
  const Seconds phases = rl.staleness > 0 ? training : training + measured.generation;
  if (phases > measured.step_time * kMaxRatioToStep)
    return "its phases take " + to_text(phases) + " of a step of " + to_text(measured.step_time) +
           "; check the units";
  // Skip the check of the generation time in asynchronous RL, where a log may record only how long
  // the trainer waited for generation.
  for (const auto& [name, time, phase] :
       {std::tuple{"update", measured.update, kUpdatePass},
        {"generation", rl.staleness > 0 ? Seconds(0) : measured.generation, kGeneration}})
    if (time > Seconds(0) && time * kWrongUnitFactor < simulated[phase])
      return std::string(name) + " = " + to_text(time) + ", but it is simulated as " +
             to_text(simulated[phase]) + "; check the unit";
  return "";
}

MeasuredRun judged_rl_run(const std::string& name, const RlScenario& run,
                          const RlPrediction& prediction) {
  MeasuredRun judged{.name = name, .scenario = run.trainer, .report = prediction.report};
  judged.scenario.published = {};
  judged.scenario.published.step_time = run.rl.measured.step_time;
  return judged;
}

/// Notes the failure of the run, if `argument` is a log or a pair with a log that shows one.
void note_failure_of_rl_log(const std::string& argument, const MeasurementContext& context,
                            RunTimes& times) {
  for (const std::string& file : {argument, argument.substr(argument.find('+') + 1)})
    if (std::error_code failed;
        spool_if_piped(file) || std::filesystem::is_regular_file(file, failed)) {
      std::vector<Note> notes;
      add_logged_failure(read_training_log(file), context.readings, times, notes);
      for (const Note& note : notes) context.notes.add(note_about_file(argument, note));
      return;
    }
}

/// Collects measured RL runs. Each run is simulated and must pass the same plausibility checks as
/// other measured runs (run_checks.h).
class RlRuns {
 public:
  RlRuns(const MeasurementContext& context, std::int64_t response_length)
      : context_(context), response_length_(response_length) {}

  void add(const std::string& file, MeasuredRuns& judged) {
    if (context_.on_work) context_.on_work("simulating " + file);
    spool_if_piped(file);
    const ScenarioSource source = measured_rl_run(file, context_, response_length_);
    const RlScenario run = source.load_rl(context_.library);
    const RlPrediction prediction = finish_prediction(run, rl_work(run));
    const Seconds measured = run.rl.measured.step_time, simulated = prediction.report.step_time;
    MeasuredRun one = judged_rl_run(file, run, prediction);
    note_failure_of_rl_log(file, context_, one.times);
    add_judged_run(std::move(one), judged.runs);
    Observation step;
    step.regime = prediction.report.regime;
    step.time_ratio = measured / simulated;
    if (const std::string reason = wrong_unit_text(measured, simulated, step); !reason.empty())
      return context_.notes.leave_out(kImplausibleRun, file + ": " + reason, {{"file", file}});
    if (const std::string reason = wrong_phases_text(run.rl, prediction.simulated); !reason.empty())
      return context_.notes.leave_out(kImplausibleRun, file + ": " + reason, {{"file", file}});
    runs_.push_back({.file = file, .observation = std::move(step)});
    details_[file] = {
        stored_rl_run(observation_of(run, prediction.simulated), source, context_.library),
        file + ": its responses have " + with_thousands(run.rl.responses.mean) +
            " tokens; the question keeps its own --response-length"};
  }

  std::vector<std::string> checked() {
    drop_repeated_and_outlying_runs(runs_, context_.notes);
    std::vector<std::string> observations;
    for (const CheckedRun& run : runs_) {
      const auto& [observation, summary] = details_.at(run.file);
      if (!is_typed_value(run.file))
        context_.notes.name_source("measured_rl_run", summary, {{"file", run.file}});
      if (const std::string text = surprise_text(run.observation); !text.empty())
        context_.notes.warn("surprising_run", run.file + ": " + text, {{"file", run.file}});
      observations.push_back(observation);
    }
    return observations;
  }

 private:
  const MeasurementContext& context_;
  const std::int64_t response_length_;
  std::vector<CheckedRun> runs_;
  // Maps each run's file to its element of `rl.observations` and to a summary for the user.
  std::map<std::string, std::pair<std::string, std::string>> details_;
};

}  // namespace

QuestionDefaults rl_defaults(const OpenQuestion& question, const Library& library) {
  return RlDefaults(question, library).choose();
}

MeasuredRuns add_rl_runs(ScenarioSource& source, std::span<const std::string> paths,
                         const MeasurementContext& context, std::int64_t response_length) {
  const std::size_t earlier_notes = context.notes.all().size();
  RlRuns runs(context, response_length);
  MeasuredRuns judged;
  for (const std::string& path : paths)
    for (const std::string& file : rl_files_in(path, context.notes)) try {
        runs.add(file, judged);
      } catch (const Error& error) {
        if (file == path) throw;
        context.notes.leave_out(kUnreadableRun, error.problems().front().text(), {{"file", file}});
      }
  if (paths.empty()) {
    if (!context.shows_verdicts) return judged;
    const RlScenario job = source.load_rl(context.library);
    if (job.rl.measured.step_time > Seconds(0))
      judged.runs.push_back(
          judged_rl_run(job.trainer.name, job, finish_prediction(job, rl_work(job))));
    return judged;
  }
  const std::vector<std::string> observations = runs.checked();
  if (observations.empty())
    reject_without_runs(paths, std::span(context.notes.all()).subspan(earlier_notes));
  store_rl_runs(observations, source);
  return judged;
}

}  // namespace stepcast
