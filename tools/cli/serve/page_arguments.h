// Turns the fields of the page into command-line arguments. Only listed fields are accepted, and no
// value can name a file or be taken for an option. The command itself checks what the values mean.
#pragma once

#include <string>
#include <vector>

#include "sim/base/json_fields.h"
#include "sim/scenario/scenario.h"

namespace stepcast::cli {

struct PageArgument {
  std::string word;
  std::string typed = {};  ///< the name that the user gave, if `word` is its resolved value
};

/// Returns the arguments for an object of texts: {"model": "qwen3-8b", "lora": "on", "plan.tp":
/// "2"} gives `--model qwen3-8b --lora --set plan.tp=2`. Adds the rejected fields to `problems`.
std::vector<PageArgument> page_arguments(const JsonValue& fields, const Library& library,
                                         Problems& problems);

/// Returns the CSV file of --offers for prices by cluster, such as {"dgx-h100": "$2.10"}. An offer
/// has at most as many GPUs as providers rent out of its cluster. Throws Error(kInput) for an
/// invalid name or price.
std::string quotes_table(const JsonValue& quotes, const Library& library);

/// Throws Error(kInput) unless an uploaded model is a JSON object that refers to no file.
void require_self_contained_model(const std::string& text);

}  // namespace stepcast::cli
