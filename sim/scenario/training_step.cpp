#include "sim/scenario/training_step.h"

#include "sim/base/json_writer.h"
#include "sim/model/operators.h"
#include "sim/model/parts.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/microbatches.h"
#include "sim/plan/objective.h"

namespace stepcast {
namespace {

void write(JsonWriter& json, const Plan& plan, const Traits& traits) {
  json.begin_object();
  json.member("tp", plan.tp);
  json.member("pp", plan.pp);
  json.member("dp", plan.dp);
  if (plan.cp > 1) json.member("cp", plan.cp);
  if (plan.replicas.offload != Offload::kNone)
    json.member("offload", name_of(plan.replicas.offload));
  if (plan.replicas.offload_activations) json.member("offload_activations", true);
  json.member("virtual_stages", plan.virtual_stages);
  json.member("schedule", plan.schedule);
  json.member("micro_batch_size", plan.micro_batch_size);
  json.member("sequence_parallel", plan.sequence_parallel);
  json.member("zero_stage", plan.zero_stage);
  json.member("recompute", recompute_text(plan.recompute, plan.recompute_detail));
  json.member("defer_grad_sync",
              plan.zero_stage > 1 && plan.replicas.defer_grad_sync.value_or(
                                         traits.defer_grad_sync || pipelines_fsdp2(plan, traits)));
  json.end_object();
}

/// Those that change what one rank computes.
void write(JsonWriter& json, const Traits& traits, const Plan& plan) {
  json.begin_object();
  json.member("flash_attention", traits.flash_attention);
  json.member("fp32_gradients", traits.fp32_gradients);
  json.member("grad_norm_clip", traits.grad_norm_clip);
  const bool narrows = traits.fsdp_reduces_in_16_bits && traits.fsdp2 && plan.zero_stage == 3;
  json.member("fp32_grad_reduce", traits.fp32_grad_reduce && !narrows);
  json.member("foreach_optimizer", traits.foreach_optimizer);
  json.end_object();
}

}  // namespace

std::string training_step_json(const Scenario& scenario) {
  const Model& model = scenario.model;
  const Training& training = scenario.training;
  const auto reject_if = [&](bool condition, const char* reason) {
    if (condition) throw Error(ErrorKind::kUnsupported, scenario.name + reason);
  };
  reject_if(!is_layer_stack(model),
            " trains a model defined by model.parts, which the JSON training step format does not "
            "support; use a scenario with a transformer");
  reject_if(!model.layer_runs.empty(),
            " has layers of several kinds, which the JSON training step format does not support; "
            "remove \"layers\" from the model");
  reject_if(model.attention_output_gate || model.parallel_residual || !model.norm_weights ||
                model.has_sparse_attention() || model.residual_streams > 1 ||
                model.experts.latent_size > 0 || model.activation == Activation::kSquaredRelu,
            " has gated or sparse attention, latent experts, a parallel residual or unusual norms "
            "or activations, which the JSON "
            "training step format does not support; use another model");
  reject_if(scenario.plan.sites > 1 || scenario.plan.gradient_compression.is_used() ||
                scenario.plan.servers.are_used() || training.teacher || training.smaller_weights,
            " does not reduce plain gradients of all weights in every step, as the JSON training "
            "step format requires; remove \"teacher\", the plan's \"sites\", \"servers\" and "
            "\"gradient_compression\", and the training's \"frozen\", \"sparsity\" and "
            "\"fake_quantization\"");
  reject_if(training.adapters || has_lengths(training) || is_dpo(training),
            " is not a pretraining step, as the JSON training step format requires; remove the "
            "training's \"adapters\", \"lengths\" and \"objective\"");
  const Device& device = scenario.topology.device;
  JsonWriter json;
  json.begin_object();
  json.member("schema", "stepcast.training_step/1");
  json.member("scenario", scenario.name);
  json.key("model");
  write_model(json, model);
  json.member("padded_vocab_size",
              padded_vocabulary(model.vocab_size, scenario.traits.vocab_divisor, scenario.plan.tp));
  json.member("parameters", count_parameters(model).total);
  json.key("plan");
  write(json, scenario.plan, scenario.traits);
  json.key("training");
  write_training(json, training);
  json.key("traits");
  write(json, scenario.traits, scenario.plan);
  json.member("model_flops_per_step",
              training_flops(model, training.seq_len, training.global_batch_size).value());
  json.member("device", device.name);
  json.member("generation", device.generation);
  json.member("peak_flops_per_s", device.peak(training.precision).value());
  json.end_object();
  return json.text();
}

}  // namespace stepcast
