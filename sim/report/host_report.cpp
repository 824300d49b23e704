#include "sim/report/host_report.h"

#include <algorithm>

#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/shown_unit.h"
#include "sim/predict/cpu_optimizer.h"
#include "sim/predict/hardware.h"
#include "sim/predict/host_memory.h"
#include "sim/report/answer_parts.h"

namespace stepcast {
namespace {

struct HostPart {
  const char* key;
  const char* words;
  Bytes HostParts::*size;
};
constexpr HostPart kHostParts[] = {
    {"tensors_bytes", "of tensors", &HostParts::tensors},
    {"pinned_rounding_bytes", "from rounding up pinned blocks", &HostParts::pinned_rounding},
    {"temporaries_bytes", "of temporaries", &HostParts::temporaries},
    {"paged_bytes", "of paged optimizer state", &HostParts::paged},
    {"process_bytes", "for the process", &HostParts::process}};

bool may_exceed_host(const StageMemory& stage) {
  return stage.host_capacity > Bytes(0) && stage.on_host_high > stage.host_capacity;
}

std::string cpu_optimizer_text(const Scenario& scenario, const Report& report) {
  const std::int64_t threads = optimizer_threads(scenario);
  const Seconds time = report.cpu_optimizer_time;
  std::string text = unit_of_step(time).text(time.value()) + " per step on the CPU";
  constexpr std::int64_t kAllCores = 1024;
  if (threads > 0 && threads < kAllCores)
    text += ", with " + counted(threads, "thread") + " per rank";
  if (threads > 0 && open_cpu_threads(scenario, report))
    text += " as under torchrun; for more, --set stack.traits.omp_num_threads=N";
  return text;
}

}  // namespace

const StageMemory& fullest_on_host(const Report& report) {
  return *std::ranges::max_element(report.memory, {}, &StageMemory::on_host);
}

std::string host_memory_text(const StageMemory& stage) {
  const ShownUnit unit = unit_of_size(stage.on_host);
  const auto bytes = [](Bytes size) { return static_cast<double>(size.value()); };
  return (may_exceed_host(stage)
              ? unit.number(bytes(stage.on_host)) + " of " + unit.text(bytes(stage.host_capacity))
              : unit.text(bytes(stage.on_host))) +
         " on the host (90 %: " + unit.range(bytes(stage.on_host_low), bytes(stage.on_host_high)) +
         ")";
}

std::string host_parts_text(const StageMemory& stage) {
  std::string text;
  for (const HostPart& part : kHostParts)
    if (const Bytes size = stage.host_parts.*part.size; size > Bytes(0))
      text += (text.empty() ? "" : ", ") + to_text(size) + " " + part.words;
  return text;
}

void add_host_lines(Document& document, const Scenario& scenario, const Report& report) {
  if (report.memory.empty()) return;
  const StageMemory& stage = fullest_on_host(report);
  if (may_exceed_host(stage) && stage.on_host_low <= stage.host_capacity)
    document.line("risk", chance_text(host_out_of_memory_chance(stage)) + " of host memory");
  if (stage.host_parts.paged > Bytes(0))
    document.line("paging", to_text(stage.host_parts.paged) +
                                " of optimizer state do not fit on the GPU, and move in and out "
                                "in every update");
  // A short answer has no line for an optimizer that takes less than this share of the step.
  const double least_share = document.shows(Detail::kVerbose) ? 0 : 0.02;
  if (report.cpu_optimizer_time > report.step_time * least_share)
    document.line("optimizer", cpu_optimizer_text(scenario, report));
}

Figures host_memory_figures(const StageMemory& stage) {
  if (stage.on_host == Bytes(0)) return {};
  Figures parts;
  for (const HostPart& part : kHostParts) parts.add(part.key, stage.host_parts.*part.size);
  return {{"host_memory_bytes", stage.on_host},
          {"host_memory_low_bytes", stage.on_host_low},
          {"host_memory_high_bytes", stage.on_host_high},
          {"host_capacity_bytes", stage.host_capacity},
          {"host_out_of_memory_chance", host_out_of_memory_chance(stage)},
          {"host_memory_parts", parts}};
}

}  // namespace stepcast
