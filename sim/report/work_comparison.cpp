#include "sim/report/work_comparison.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <map>

#include "sim/base/answer/plain_answer.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/human_text.h"
#include "sim/predict/programs.h"
#include "sim/predict/result/step_report.h"
#include "sim/predict/step_ops.h"
#include "sim/program/op_text.h"

namespace stepcast {
namespace {

using Unit = ComparedSection::Unit;

enum Section : std::uint8_t { kMemory, kArithmetic, kTraffic, kKernelCounts, kSent, kCollectives };
struct SectionRow {
  const char *key, *title;
  Unit unit;
};
constexpr SectionRow kSections[] = {
    {"memory_bytes", "tensors at the peak", Unit::kBytes},
    {"flops", "FLOPs", Unit::kFlops},
    {"traffic_bytes", "memory traffic", Unit::kBytes},
    {"kernels", "kernels", Unit::kCount},
    {"collective_bytes", "bytes of collectives and messages", Unit::kBytes},
    {"collectives", "collectives and messages", Unit::kCount}};

struct StepWork {
  std::shared_ptr<const StepFacts> facts;
  std::size_t ranks = 0;
  std::vector<Note> notes = {};
  std::array<std::map<std::string, double>, std::size(kSections)> amounts = {};
};

/// Adds the FLOPs, bytes and op counts of `op` to `work`. `times` is the number of executions of
/// `op` per step, averaged over all ranks.
void add_op(const Op& op, const Program& program, double times, StepWork& work) {
  const auto add_transfer = [&](Channel channel, std::string_view kind, Bytes size) {
    const std::string name =
        program.channels[static_cast<std::size_t>(channel)].report_key + " " + std::string(kind);
    work.amounts[kSent][name] += times * static_cast<double>(size.value());
    work.amounts[kCollectives][name] += times;
  };
  if (const auto* collective = std::get_if<Collective>(&op.what))
    add_transfer(collective->channel, name_of(collective->kind), collective->size);
  if (const auto* send = std::get_if<Send>(&op.what))
    add_transfer(send->channel, "send", send->size);
  const auto* const compute = std::get_if<Compute>(&op.what);
  if (!compute) return;
  const KernelInfo& row = info(compute->kernel.kind);
  const std::string name(row.report_class);
  if (row.family != KernelFamily::kMemoryBound)
    work.amounts[kArithmetic][name] += times * flops_of(compute->kernel).value();
  work.amounts[kTraffic][name] += times * static_cast<double>(bytes_of(compute->kernel).value());
  work.amounts[kKernelCounts][name] += times;
}

StepWork work_of(const Scenario& scenario) {
  const Job job = lower_scenario(scenario, ProgramUse::kTiming);
  const Report report = memory_report(scenario, job);
  StepWork work{report.facts, job.ranks.size(), report.notes};
  const PeakMemory& peak = report.memory[report.fullest_stage].peak;
  for (std::size_t category = 0; category < peak.at_peak.size(); ++category)
    work.amounts[kMemory][std::string(name_of(static_cast<BufferCategory>(category)))] =
        static_cast<double>(peak.at_peak[category].value());
  visit_step_ops(job, [&](const Program& program, const Op& op, double times) {
    add_op(op, program, times / static_cast<double>(work.ranks), work);
  });
  return work;
}

ComparedSection compared(std::size_t index, StepWork& a, StepWork& b) {
  const auto [key, title, unit] = kSections[index];
  ComparedSection section{key, title, unit, {"all"}, {}};
  for (const auto& [name, amount] : b.amounts[index]) a.amounts[index].try_emplace(name, 0);
  for (const auto& [name, amount] : a.amounts[index]) {
    const double other = b.amounts[index][name];
    if (amount + other > 0) section.parts.push_back({name, amount, other});
    section.total.a += amount;
    section.total.b += other;
  }
  std::ranges::stable_sort(section.parts, std::greater(),
                           [](const ComparedAmount& part) { return std::abs(part.a - part.b); });
  return section;
}

std::string amount_text(double amount, Unit unit) {
  if (unit == Unit::kBytes) return to_text(Bytes(std::llround(amount)));
  return unit == Unit::kFlops ? to_text(Flops(amount)) : with_thousands(amount);
}

Figures amount_figures(const ComparedAmount& amount) {
  return {{"name", amount.name},
          {"a", amount.a},
          {"b", amount.b},
          {"difference", amount.b > 0 ? Datum(amount.a / amount.b - 1) : nullptr}};
}

std::vector<ComparedAmount> total_and_parts(const ComparedSection& section) {
  std::vector<ComparedAmount> amounts = section.parts;
  amounts.insert(amounts.begin(), section.total);
  return amounts;
}

Table amounts_table(const ComparedSection& section) {
  Table table{.columns = {number_column("A", 14), number_column("B", 13), "A / B - 1",
                          text_column(section.title)},
              .indent = 0};
  for (const ComparedAmount& amount : total_and_parts(section))
    table.add({amount_text(amount.a, section.unit), amount_text(amount.b, section.unit),
               amount.b > 0 ? fmt::format("{:+.1f} %", 100 * (amount.a / amount.b - 1)) : "-",
               amount.name});
  return table;
}

}  // namespace

WorkComparison compare_work(const Scenario& a, const Scenario& b) {
  StepWork first = work_of(a), second = work_of(b);
  WorkComparison comparison{first.facts->description, second.facts->description, {}, {}, {}};
  comparison.scenarios = {{{"scenario", a.name}, row_name("A"), noted(first.notes)},
                          {{"scenario", b.name}, row_name("B"), noted(second.notes)}};
  for (std::size_t index = 0; index < std::size(kSections); ++index)
    comparison.sections.push_back(compared(index, first, second));
  const auto warn_unless_equal = [&](const char* what, auto of_a, auto of_b) {
    const auto one = static_cast<double>(of_a), other = static_cast<double>(of_b);
    if (std::round(one) != std::round(other))
      comparison.warnings.push_back(warning_note(
          "different_runs",
          "A has " + with_thousands(one) + " " + what + ", and B " + with_thousands(other),
          {{"quantity", what}, {"a", number_text(one, 17)}, {"b", number_text(other, 17)}}));
  };
  warn_unless_equal("ranks", first.ranks, second.ranks);
  warn_unless_equal("parameters", first.facts->parameters, second.facts->parameters);
  warn_unless_equal((first.facts->unit + " in a step").c_str(), first.facts->tokens,
                    second.facts->tokens);
  if (first.facts->microbatches_differ || second.facts->microbatches_differ)
    comparison.warnings.push_back(warning_note(
        "largest_microbatch_compared",
        "with training.lengths, every microbatch counts as the largest one of the run; to compare "
        "the work of a typical step, remove lengths and set seq_len to a typical length"));
  return comparison;
}

Answer work_comparison_answer(const WorkComparison& comparison) {
  Figures sections;
  for (const ComparedSection& section : comparison.sections)
    sections.add(section.key, list_of(total_and_parts(section), amount_figures));
  const auto document = [&](Detail detail) {
    Document text(detail);
    text.page_title("The work of two steps");
    text.verbatim(fmt::format("A  {}\nB  {}\n", comparison.a, comparison.b));
    text.place_warnings();
    for (const ComparedSection& section : comparison.sections) {
      if (section.parts.empty()) continue;
      text.gap();
      text.table(amounts_table(section));
    }
    return text;
  };
  return {.schema = "stepcast.compare_work/2",
          .figures = {{"a", comparison.a},
                      {"b", comparison.b},
                      {"scenarios", comparison.scenarios},
                      sections,
                      noted(comparison.warnings)},
          .document = document,
          .csv_rows = [sections] { return rows_of_lists(sections); }};
}

}  // namespace stepcast
