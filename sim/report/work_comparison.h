// Compares the memory, FLOPs, kernels and communication of two steps, such as a run described by a
// model and a plan, and a capture of the same run. This shows where the description differs from
// what the framework really executes, independently of the cost models.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/base/answer/answer.h"
#include "sim/base/messages/note.h"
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
  std::vector<ComparedAmount> parts;  ///< the breakdown of `total`, largest difference first
};

struct WorkComparison {
  std::string a, b;  ///< the descriptions of the steps
  /// The compared quantities. Memory is taken from the most loaded rank, and all other quantities
  /// are averaged over the ranks.
  std::vector<ComparedSection> sections;
  /// Warnings about differences which suggest that the two steps do not come from the same training
  /// run.
  std::vector<Note> warnings;
  /// The names and the notes of the two scenarios.
  std::vector<Figures> scenarios;
};

/// Compares the memory, FLOPs, kernels and communication of the steps of two scenarios. Throws the
/// errors of build_programs().
WorkComparison compare_work(const Scenario& a, const Scenario& b);

/// `comparison` must outlive the answer.
Answer work_comparison_answer(const WorkComparison& comparison);

}  // namespace stepcast
