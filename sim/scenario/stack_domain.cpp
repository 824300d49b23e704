#include "sim/scenario/stack_domain.h"

#include <algorithm>
#include <cmath>
#include <filesystem>

#include "sim/base/messages/audience.h"
#include "sim/base/text/english_list.h"
#include "sim/model/vision_tower.h"
#include "sim/plan/microbatches.h"
#include "sim/plan/objective.h"
#include "sim/scenario/resolve.h"

namespace stepcast {
namespace {

/// This sigma adds to the stack's when the samples have images. It is assumed: no such run on a
/// known GPU has been compared, and published steps took up to 1.75 times the prediction for H20.
constexpr double kImagesSigma = 0.45;

bool trains_on_images(const Scenario& scenario) {
  return scenario.training.images && scenario.training.images->count > 0;
}

/// Numbers of the devices in use, one for each generation.
std::vector<std::uint32_t> devices_in_use(const Scenario& scenario) {
  std::vector<std::uint32_t> devices;
  const auto add = [&](std::uint32_t device) {
    const std::string& name = device_of(scenario, device).generation;
    if (std::ranges::none_of(devices, [&](std::uint32_t other) {
          return device_of(scenario, other).generation == name;
        }))
      devices.push_back(device);
  };
  if (scenario.device_of_rank.empty()) add(0);
  for (const std::uint32_t device : scenario.device_of_rank) add(device);
  return devices;
}

std::vector<std::string> generations_of(const Scenario& scenario) {
  std::vector<std::string> generations;
  for (const std::uint32_t device : devices_in_use(scenario))
    generations.push_back(device_of(scenario, device).generation);
  return generations;
}

bool knows_generation(const StackProfile& stack, const std::string& generation) {
  const std::vector<std::string>& fitted = stack.fitted_generations;
  return fitted.empty() || std::ranges::find(fitted, generation) != fitted.end();
}

/// fp16 and bf16 take the same kernels.
bool knows_precision(const StackProfile& stack, Dtype precision) {
  return stack.fitted_precisions.empty() ||
         std::ranges::any_of(stack.fitted_precisions,
                             [&](Dtype fitted) { return size_of(fitted) == size_of(precision); });
}

/// Twice as long is near enough: attention is simulated, whatever its length.
std::int64_t attended_length(const Scenario& scenario) {
  return std::llround(sequence_content(scenario.training).attended);
}

bool knows_length(const StackProfile& stack, std::int64_t seq_len) {
  return stack.fitted_seq_len == 0 || seq_len <= 2 * stack.fitted_seq_len;
}

bool knows_plan(const StackProfile& stack, const Plan& plan) {
  const std::vector<PlanShape>& fitted = stack.fitted_plans;
  return fitted.empty() ||
         std::ranges::find(fitted, PlanShape{.tp = plan.tp, .pp = plan.pp}) != fitted.end();
}

/// Whether the generation came before all that the stack was fitted on.
bool is_earlier(const std::string& generation, const std::vector<std::string>& fitted) {
  const std::span<const GpuGeneration> order = gpu_generations();
  const auto place = [&](const std::string& name) {
    return std::ranges::find(order, name, &GpuGeneration::name);
  };
  // The order gives the age only within a vendor. Only NVIDIA's GPUs have a compute capability.
  return std::ranges::all_of(fitted, [&](const std::string& other) {
    const auto own = place(generation), later = place(other);
    return own < later && later != order.end() && other != "cpu" &&
           (own->lowest_capability > 0) == (later->lowest_capability > 0);
  });
}

bool has_unfitted_experts(const Scenario& scenario) {
  return scenario.model.experts.are_used() && !scenario.stack.fitted_experts;
}

bool spans_nodes(const Scenario& scenario) {
  return scenario.plan.tp > scenario.topology.node.gpus;
}

std::string domain_text(const StackProfile& stack) {
  std::vector<std::string> precisions;
  for (const Dtype precision : stack.fitted_precisions) precisions.emplace_back(name_of(precision));
  std::string text;
  if (!stack.fitted_generations.empty()) text += " on " + joined_with_and(stack.fitted_generations);
  if (!precisions.empty()) text += " in " + joined_with_and(precisions);
  return text;
}

}  // namespace

std::string beyond_fitted_domain(const Scenario& scenario) {
  const StackProfile& stack = scenario.stack;
  const Dtype precision = scenario.training.precision;
  const bool known_length = knows_length(stack, attended_length(scenario));
  const bool known =
      knows_precision(stack, precision) && known_length &&
      std::ranges::all_of(devices_in_use(scenario), [&](std::uint32_t device) {
        return knows_generation(stack_on(scenario, device), device_of(scenario, device).generation);
      });
  if (known) return "";
  const auto tokens = [&](const char* before, std::int64_t count) {
    return known_length ? "" : before + std::to_string(count) + " tokens";
  };
  return "stack \"" + stack.name + "\" was fitted" + domain_text(stack) +
         tokens(" to sequences of up to ", stack.fitted_seq_len) + ", but this is " +
         std::string(name_of(precision)) + " on " + joined_with_and(generations_of(scenario)) +
         tokens(" with ", attended_length(scenario)) +
         ": its software (attention kernel, fusions, overlap) may differ; " +
         or_for_form("use a stack fitted to such runs, or fit one (stepcast fit)",
                     "a measured run corrects this");
}

Grade stack_grade(const Scenario& scenario) {
  if (is_dpo(scenario.training) || trains_on_images(scenario)) return Grade::kAssumed;
  const Grade own = scenario.stack.grade;
  const bool knows = beyond_fitted_domain(scenario).empty() && !has_unfitted_experts(scenario);
  return knows ? own : worst(own, Grade::kTransferred);
}

static double next_token_sigma(const Scenario& scenario) {
  const bool beyond = !beyond_fitted_domain(scenario).empty();
  double sigma = has_unfitted_experts(scenario) ? kUnfittedExpertsSigma : 0;
  bool later = false;
  for (const std::uint32_t device : devices_in_use(scenario)) {
    const StackProfile& stack = stack_on(scenario, device);
    sigma = std::max(sigma, stack.relative_sigma);
    if (scenario.model.experts.are_used()) sigma = std::max(sigma, stack.expert_sigma);
    const bool known_plan = knows_plan(stack, scenario.plan);
    if (spans_nodes(scenario) && (beyond || !known_plan))
      sigma = std::max(sigma, kTensorAcrossNodesSigma);
    else if (!known_plan)
      sigma = std::max(sigma, stack.unseen_plan_sigma);
    later = later || !is_earlier(device_of(scenario, device).generation, stack.fitted_generations);
  }
  if (!beyond) return sigma;
  const bool older_gpu = !later && knows_precision(scenario.stack, scenario.training.precision) &&
                         knows_length(scenario.stack, attended_length(scenario));
  return std::max(sigma, older_gpu ? kEarlierGpuSigma : kCarriedOverSigma);
}

double stack_sigma(const Scenario& scenario) {
  double sigma = next_token_sigma(scenario);
  if (trains_on_images(scenario)) sigma = std::sqrt(sigma * sigma + kImagesSigma * kImagesSigma);
  return is_dpo(scenario.training) ? std::sqrt(sigma * sigma + kDpoSigma * kDpoSigma) : sigma;
}

std::string stack_warning(const Scenario& scenario) {
  std::string beyond = beyond_fitted_domain(scenario);
  if (trains_on_images(scenario))
    beyond += std::string(beyond.empty() ? "" : "; ") +
              "no published run calibrates training on images, and decoding them is not modeled: a "
              "step may take much longer";
  const StackProfile& stack = scenario.stack;
  if (stack.changes.empty()) return beyond;
  return "stack \"" + stack.name + "\" has " + stack.changes +
         ": no measured run calibrates this configuration" + (beyond.empty() ? "" : "; " + beyond);
}

std::string newer_stack(const Scenario& scenario, const Library& library) {
  const std::string& name = scenario.software.newer;
  // Only a shipped one: a stack may come from strangers, and is not to name files.
  if (name.empty() || is_path(name)) return "";
  if (!scenario.published.source.empty() && !scenario.published.is_own) return "";
  // A scenario that was written out stands alone, perhaps where nothing is shipped.
  if (!std::filesystem::exists(library.stack_file(name))) return "";
  const bool fits =
      std::ranges::all_of(generations_of(scenario), [&](const std::string& generation) {
        const StackProfile newer = load_stack(name, library, generation).profile;
        return !newer.fitted_generations.empty() && knows_generation(newer, generation);
      });
  return fits ? name : "";
}

}  // namespace stepcast
