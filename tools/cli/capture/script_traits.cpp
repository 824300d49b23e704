#include "tools/cli/capture/script_traits.h"

#include <algorithm>
#include <fstream>
#include <initializer_list>
#include <sstream>
#include <string>
#include <string_view>

namespace stepcast::cli {
namespace {

bool mentions_any(std::string_view source, std::initializer_list<std::string_view> names) {
  return std::ranges::any_of(
      names, [&](std::string_view name) { return source.find(name) != std::string_view::npos; });
}

void add_traits(std::string_view source, bool is_own, ScriptTraits& traits) {
  traits.may_be_distributed |= mentions_any(
      source, {"torch.distributed", "init_process_group", "device_mesh", "fully_shard"});
  traits.may_change_dtype |= mentions_any(source, {"is_bf16_supported", "get_device_capability"});
  if (!is_own) return;
  traits.may_change_dtype |= mentions_any(source, {"get_device_name", "get_device_properties"});
  const bool has_properties = mentions_any(source, {"get_device_properties"});
  traits.queries_capability |= mentions_any(source, {"get_device_capability"}) ||
                               (has_properties && mentions_any(source, {".major"}));
  traits.queries_memory |=
      mentions_any(source, {"total_memory", "mem_get_info", "get_memory_info"});
}

}  // namespace

ScriptTraits traits_of_script(const CaptureRecipe& recipe) {
  if (!recipe.inputs) return {.queries_capability = true, .queries_memory = true};
  // With --force, a script without a process group is captured on several GPUs too.
  ScriptTraits traits{.may_change_dtype = false, .may_be_distributed = recipe.force};
  // The command holds the source of `python -c`, and a shell script that of a here-document.
  for (const std::string& word : recipe.command.words) add_traits(word, true, traits);
  for (const auto& [path, signature] : *recipe.inputs) {
    const bool is_own = !is_installed_file(path);
    // A user's first capture also reads PyTorch's C++ headers, to compile the null guard.
    const bool is_pytorch =
        mentions_any(path, {"/include/c10/", "/include/ATen/", "-packages/torch/",
                            "-packages/functorch/", "-packages/torchgen/"});
    if (is_pytorch || (!is_own && traits.may_be_distributed && traits.may_change_dtype)) continue;
    std::ostringstream source;
    source << std::ifstream(path).rdbuf();
    add_traits(source.view(), is_own, traits);
  }
  return traits;
}

}  // namespace stepcast::cli
