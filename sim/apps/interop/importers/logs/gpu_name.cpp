#include "sim/apps/interop/importers/logs/gpu_name.h"

#include <algorithm>

#include "sim/apps/interop/timings/log_text.h"
#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"
#include "sim/topology/chip_name.h"

namespace stepcast {
namespace {

/// Returns whether `name` begins with a chip such as H100, T4 or MI300X, or with a brand of GPUs.
bool begins_with_chip(std::string_view name) {
  const std::string_view word = name.substr(0, name.find_first_of(" -"));
  const std::size_t digits = word.find_first_not_of("ABGHILMPTV");
  return is_listed(word, "GeForce RTX Instinct TITAN Quadro") ||
         ((digits == 1 || digits == 2) && word[digits] >= '1' && word[digits] <= '9');
}

bool may_be_in_gpu_name(char c) {
  return is_ascii_letter(c) || is_ascii_digit(c) || c == ' ' || c == '-';
}

/// Returns whether a line names the GPU that a feature needs, given its text `before` the name and
/// the `rest`.
bool states_gpu_requirement(std::string_view before, std::string_view rest) {
  const auto has = [](std::string_view text, std::string_view words) {
    return std::ranges::any_of(split_at(lower_case(text), " "),
                               [&](const std::string& word) { return is_listed(word, words); });
  };
  // A device report may follow the requirement, as in "FP8 needs Hopper, but found NVIDIA A100".
  return has(before.substr(before.find_last_of(",;.") + 1), "require* need* only recommend*") ||
         has(rest.substr(0, rest.find_first_of(",;.")), "newer* later* higher* above* required*");
}

/// Returns the first word of `name` that is among `words`, in lower case, or "".
std::string word_among(const std::string& name, std::string_view words) {
  for (const std::string& word : split_at(lower_case(name), " -"))
    if (is_listed(word, words)) return word;
  return "";
}

/// Returns false if the two GPU names specify different form factors (SXM, PCIe, NVL) or memory
/// sizes. Such variants of one chip differ in power and memory bandwidth.
bool may_be_same_board(const std::string& gpu, const std::string& device) {
  const auto form_of = [](const std::string& name) {
    const std::string word = word_among(name, "pcie nvl sxm* hbm3");
    return word.starts_with("sxm") || word == "hbm3" ? "sxm" : word;
  };
  const auto size_of_memory = [](const std::string& name) {
    return word_among(name, "16gb 32gb 40gb 80gb");
  };
  const auto agree = [](const std::string& one, const std::string& other) {
    return one.empty() || other.empty() || one == other;
  };
  return agree(form_of(gpu), form_of(device)) && agree(size_of_memory(gpu), size_of_memory(device));
}

}  // namespace

std::string gpu_named_in(std::string_view line) {
  for (const std::string_view vendor : {"NVIDIA ", "Tesla ", "AMD "}) {
    const std::size_t begin = line.find(vendor);
    if (begin == std::string_view::npos || !begins_with_chip(line.substr(begin + vendor.size())))
      continue;
    std::string_view name = line.substr(begin, 48);
    for (const std::string_view end : {" with ", " (", "  ", " On ", " Off "})
      name = name.substr(0, name.find(end));
    name = {name.begin(), std::ranges::find_if_not(name, may_be_in_gpu_name)};
    if (states_gpu_requirement(line.substr(0, begin), line.substr(begin))) continue;
    // Accept the name only from a short line that looks like a device report. Other lines, such as
    // warnings or printed training samples, may mention a GPU that the run did not use.
    for (const std::string_view sign : {"capacity", "GPU", "gpu", "evice", " On ", " Off "})
      if (line.find(sign) != std::string_view::npos && line.size() < 400)
        return std::string(name.substr(0, name.find_last_not_of(' ') + 1));
  }
  return "";
}

std::string other_gpu_text(const std::string& gpu, const Scenario& scenario) {
  const auto may_be = [&](const Device& device) {
    // nvidia-smi's table may shorten a name to "NVIDIA GeForce ...".
    if (gpu == "NVIDIA GeForce" && device.name.find("RTX") != std::string::npos) return true;
    return !begins_with_chip(device.name) ||
           (has_chip_of(gpu, device) && may_be_same_board(gpu, device.name));
  };
  if (gpu.empty() || may_be(scenario.topology.device) ||
      std::ranges::any_of(scenario.further_devices, may_be, &DeviceKind::device))
    return "";
  return "ran on \"" + gpu + "\", but " + scenario.topology.name + " has " +
         scenario.topology.device.name;
}

}  // namespace stepcast
