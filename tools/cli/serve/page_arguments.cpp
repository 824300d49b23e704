#include "tools/cli/serve/page_arguments.h"

#include <algorithm>
#include <iterator>

#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/number_suffix.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/scenario/resolve.h"
#include "tools/cli/serve/page_names.h"

namespace stepcast::cli {
namespace {

constexpr std::string_view kPageSwitches = "lora qlora packing dpo ignore-memory rl kl-reference";
constexpr std::string_view kPageFlags =
    "tokens samples epochs mean-length lora-r seq-len global-batch-size precision optimizer gpus "
    "price deadline budget confidence within prompts samples-per-prompt prompt-length "
    "response-length max-response-length rl-steps generation-gpus vendor networks row "
    "setup-time min-rental value-per-day";
/// The scenario fields that the web page may override; each is passed to --set. A "set." prefix is
/// removed first, so "set.topology" becomes `--set topology=VALUE`.
constexpr std::string_view kPagePaths =
    "num_gpus plan plan.* set.topology topology.node.nic_bandwidth prices.price_per_gpu_hour "
    "training.global_batch_size training.seq_len training.precision training.loss "
    "training.batching training.optimizer training.master_weights training.gradient_dtype "
    "training.adapters.upcast_frozen rl.generation.* rl.offload rl.*token_budget "
    "rl.log_prob_micro_batch_size rl.measured topology.network_hardware.*_price";
constexpr std::string_view kPageNetworkFields =
    "vary.oversubscription vary.routing vary.nic_bandwidth vary.nvlink_domain";

/// Returns whether `value` is a comma-separated list of plain names, which --topology, --topologies
/// and --stack look up in the library and never treat as file paths.
bool is_library_name(const std::string& value) {
  const std::vector<std::string> names = split_at(value, ",");
  return !names.empty() && std::ranges::all_of(names, is_short_plain_value) &&
         std::ranges::none_of(names, is_path);
}

/// Returns whether `name` is a built-in pipeline schedule. stepcast would open any other name as a
/// file, which the web page must not be able to request.
bool is_shipped_schedule(const std::string& name) {
  return std::ranges::any_of(schedule_table(),
                             [&](const Schedule& schedule) { return schedule.name == name; });
}

/// Returns whether the plan `text` is a JSON object whose schedule, if any, is built in and not a
/// file. Throws if `text` is not JSON.
bool is_self_contained_plan(const std::string& text) {
  const JsonValue plan = parse_json(text, "plan").root();
  const auto schedule = plan.member("schedule");
  return plan.is_object() && (!schedule || is_shipped_schedule(schedule->as_string().value_or("")));
}

/// Validates the value `text` of the form field `name`. Returns the reason for rejecting it, or ""
/// if it is allowed.
std::string broken_rule(const std::string& name, std::string text, const Library& library) {
  if (is_listed(name, kPageSwitches)) return text == "on" ? "" : "must be \"on\"";
  if (name == "model")
    return named_model(text, library).model.empty()
               ? "must be a name from `stepcast list`, a Hugging Face name or a size such as 20b"
               : "";
  // Allow '=' in "networks", where it introduces a price, as in "ethernet=2.6M".
  if (name == "networks") std::erase(text, '=');
  if (is_listed(name, "topology set.topology topologies stack"))
    return is_library_name(text) ? "" : "must be a name from `stepcast list`";
  if (name == "plan") return is_self_contained_plan(text) ? "" : "must not name a file";
  if (name == "plan.schedule" && text != "null")
    return is_shipped_schedule(text) ? "" : "must be a name from `stepcast list schedules`";
  if (!is_short_plain_value(name) || !(is_listed(name, kPageFlags) || is_listed(name, kPagePaths) ||
                                       is_listed(name, kPageNetworkFields)))
    return "cannot be set from the browser; use the command line";
  return is_short_plain_value(text) ? "" : "must be a positive number or a short name";
}

std::vector<PageArgument> arguments_of_field(const std::string& name, const std::string& text,
                                             const Library& library) {
  if (is_listed(name, kPageSwitches)) return {{"--" + name}};
  // Pass the resolved model instead of the typed name, which --model would first look up as a file
  // in the current directory.
  if (name == "model") return {{"--model"}, {named_model(text, library).model, text}};
  const std::string last = name.substr(name.find('.') + 1);
  if (is_listed(name, kPageNetworkFields)) return {{"--vary"}, {last + "=" + text}};
  if (!is_listed(name, kPagePaths)) return {{"--" + name}, {text}};
  return {{"--set"}, {(name.starts_with("set.") ? last : name) + "=" + text}};
}

}  // namespace

std::vector<PageArgument> page_arguments(const JsonValue& fields, const Library& library,
                                         Problems& problems) {
  if (!fields.is_object()) problems.add(fields.problem("must be an object"));
  std::vector<PageArgument> arguments;
  for (const std::string& name : fields.keys()) {
    const JsonValue value = *fields.member(name);
    const std::string text = value.as_string().value_or("");
    if (const std::string rule = broken_rule(name, text, library); !rule.empty())
      problems.add({.file = "", .path = name, .message = "= " + value.excerpt() + " " + rule});
    else if (name == "model" && !fields.member("qlora") && named_model(text, library).is_quantized)
      problems.add({.file = "",
                    .path = name,
                    .message = "= " + value.excerpt() + " is a quantized checkpoint; add --qlora"});
    else
      std::ranges::move(arguments_of_field(name, text, library), std::back_inserter(arguments));
  }
  return arguments;
}

std::string quotes_table(const JsonValue& quotes, const Library& library) {
  if (!quotes.is_object()) throw Error(ErrorKind::kInput, "quotes must be an object");
  std::string table = "name,topology,term,price,max_gpus\n";
  for (const std::string& name : quotes.keys()) {
    const std::string text = quotes.member(name)->as_string().value_or("");
    const double price = hourly_price(text).value_or(0);
    if (name.find(',') != std::string::npos || !is_library_name(name))
      throw Error(ErrorKind::kInput, name + " must be a name from `stepcast list`");
    if (!(price > 0))
      throw Error(ErrorKind::kInput, "The price of " + name + " is \"" + text +
                                         "\". Enter USD per GPU-hour above 0, such as 2.10.");
    const std::int64_t most = load_topology(name, library).price_facts.rented_up_to.value_or(0);
    table += name + "," + name + ",on_demand," + number_text(price) + "," +
             (most > 0 ? std::to_string(most) : "") + "\n";
  }
  return table;
}

void require_self_contained_model(const std::string& text) {
  const JsonValue model = parse_json(text, "config.json").root();
  if (!model.is_object()) throw Error(ErrorKind::kInput, "config.json: must be a JSON object");
  if (!model.member("like") &&
      (model.member("peft_type") || std::ranges::none_of(model.keys(), [](const std::string& key) {
         return is_listed(key, "model_type architectures name kind parts *layers *hidden_size");
       })))
    throw Error(ErrorKind::kInput,
                std::string("The uploaded file is not a model's config.json: ") +
                    (model.member("peft_type") ? "it is the adapter_config.json of LoRA adapters. "
                                                 "Upload the config.json of their base model."
                                               : "it has no model_type. Upload the file named "
                                                 "config.json that is beside the weights."));
  if (const auto like = model.member("like"))
    throw Error(
        ErrorKind::kInput,
        {like->problem("= " + like->excerpt() +
                       ": an uploaded model cannot refer to another one; write out its fields")});
}

}  // namespace stepcast::cli
