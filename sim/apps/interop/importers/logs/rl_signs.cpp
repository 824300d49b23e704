#include "sim/apps/interop/importers/logs/rl_signs.h"

#include <utility>

#include "sim/apps/interop/importers/fine_tuning/rl_methods.h"
#include "sim/apps/interop/timings/log_text.h"

namespace stepcast {
namespace {

/// Metric names that identify a log as coming from an RL run. They are logged by TRL (GRPO, RLOO,
/// PPO and online DPO), ms-swift and LLaMA-Factory (PPO).
constexpr std::string_view kRlMetrics[] = {
    "reward",       "reward_std",     "completion_length", "completions/mean_length",
    "objective/kl", "ppo/mean_scores"};

/// Strings that only RL training programs print.
constexpr std::string_view kRlMessages[] = {
    "GRPOConfig(",       "PPOConfig(",     "RLOOConfig(",
    "OnlineDPOConfig(",  "actor/pg_loss",  "timing_s/gen",
    "actor_rollout_ref", "Num ppo epochs", "Num optimization epochs per batch",
    "`num_generations`"};

/// The metrics of TRL and LLaMA-Factory that tell other methods from SFT and DPO.
constexpr std::pair<std::string_view, std::string_view> kMethodsOfMetrics[] = {
    {"log_odds_ratio", "orpo"},
    {"odds_ratio_loss", "orpo"},
    {"kl", "kto"},
    {"mean_reward", "reward"}};

/// Returns whether `line` may have metrics: it is in a JSON file or one of the Trainer's
/// dictionaries. Other lines may be printed data samples, which can have a "reward" field even in
/// supervised training.
bool is_line_of_metrics(std::string_view line, bool is_json) {
  return is_json || text_after(line, "'epoch': ") || text_after(line, "{'loss': ");
}

/// Returns whether `line` has a dictionary entry with a numeric value whose key is `metric`, with
/// or without a prefix such as "train/".
bool has_metric(std::string_view line, std::string_view metric) {
  for (std::size_t at = line.find(metric, 1); at != std::string_view::npos;
       at = line.find(metric, at + 1)) {
    std::string_view rest = line.substr(at + metric.size());
    if (std::string_view("'\"/").find(line[at - 1]) == std::string_view::npos ||
        (!rest.starts_with("':") && !rest.starts_with("\":")))
      continue;
    if (rest.find_first_not_of("'\": ") == rest.find_first_of("-0123456789")) return true;
  }
  return false;
}

}  // namespace

std::string rl_sign_in(std::string_view line, bool is_json) {
  for (const std::string_view message : kRlMessages)
    if (text_after(line, message)) return std::string(message.substr(0, message.find('(')));
  if (is_line_of_metrics(line, is_json))
    for (const std::string_view metric : kRlMetrics)
      if (has_metric(line, metric)) return "the metric " + std::string(metric);
  return "";
}

std::string_view method_of_metrics(std::string_view line, bool is_json) {
  if (is_line_of_metrics(line, is_json))
    for (const auto& [metric, method] : kMethodsOfMetrics)
      if (has_metric(line, metric)) return method;
  return "";
}

std::string rl_run_message(const std::string& sign) {
  return "is a run of RL, as " + sign + " shows, and never counts as supervised training; " +
         std::string(kRlIsNotModeled);
}

}  // namespace stepcast
