// Compares the work of two steps, such as a described run and a capture of the same run. It shows
// where a description differs from the framework's code, whatever the cost models say.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/base/note.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct ComparedAmount {
  std::string name;
  double a = 0, b = 0;
};

struct ComparedSection {
  enum class Unit : std::uint8_t { kBytes, kFlops, kCount };
  std::string key, title;
  Unit unit{};
  ComparedAmount total;
  std::vector<ComparedAmount> parts;  ///< with the largest difference first
};

struct WorkComparison {
  std::string a, b;  ///< the descriptions of the steps
  /// Memory is that of the most loaded rank, and the other amounts are means over the ranks.
  std::vector<ComparedSection> sections;
  std::vector<Note> warnings;  ///< the signs that the two are not the same run
};

/// Compares the memory, FLOPs, kernels and communication of the steps of two scenarios. Throws the
/// errors of build_programs().
WorkComparison compare_work(const Scenario& a, const Scenario& b);

std::string work_comparison_table(const WorkComparison& comparison);
std::string work_comparison_json(const WorkComparison& comparison);

}  // namespace stepcast
