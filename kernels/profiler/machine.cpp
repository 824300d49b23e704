#include "kernels/profiler/machine.h"

#include <sys/utsname.h>
#include <unistd.h>

#include <fstream>

#include "kernels/cpu/blas.h"
#include "kernels/cpu/tuned_kernels.h"
#include "kernels/runtime/ranks/rank_main.h"

namespace stepcast {
namespace {

utsname system_names() {
  utsname names{};
  uname(&names);
  return names;
}

/// "L1 48K, L2 1024K, L3 32768K" of the first core; empty where the system does not say.
std::string caches() {
  std::string text;
  for (int index = 0;; ++index) {
    const std::string folder = "/sys/devices/system/cpu/cpu0/cache/index" + std::to_string(index);
    std::string level, type, size;
    std::ifstream(folder + "/level") >> level;
    std::ifstream(folder + "/type") >> type;
    std::ifstream(folder + "/size") >> size;
    if (level.empty() || size.empty()) return text;
    if (type != "Instruction") text += (text.empty() ? "L" : ", L") + level + " " + size;
  }
}

}  // namespace

std::string machine_name() {
  std::ifstream in("/proc/cpuinfo");
  for (std::string line; std::getline(in, line);) {
    const std::size_t colon = line.find(": ");
    if (line.starts_with("model name") && colon != std::string::npos) return line.substr(colon + 2);
  }
  return system_names().machine;
}

std::vector<std::pair<std::string, std::string>> machine_facts() {
  const utsname names = system_names();
  std::vector<std::pair<std::string, std::string>> facts = {
      {"machine", machine_name()},
      {"cores", std::to_string(sysconf(_SC_NPROCESSORS_ONLN))},
      {"system", std::string(names.sysname) + " " + names.release},
      {"blas", cpu::blas_version()}};
  if (const std::string sizes = caches(); !sizes.empty()) facts.emplace_back("caches", sizes);
  if (const cpu::TunedKernels* tuned = cpu::tuned_kernels())
    facts.emplace_back("convolutions_and_bf16_products", tuned->name);
  return facts;
}

void prepare_cpu() {
  flush_subnormals();
  pin_to_core_of(0);
}

}  // namespace stepcast
