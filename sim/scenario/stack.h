// A stack: which training software runs, what it changes in the program, and what its work costs
// beside the kernels' own times. scenarios/README.md documents the files.
//
// A stack may be said as "like" another one, with what differs: the choices below, traits, costs.
// Its "on" holds the same by generation of GPU. So one name stands for today's software on any GPU.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/cost/stack_profile.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// What reports and lists say of a stack.
struct Software {
  std::string name;       ///< "Megatron-LM"; empty: not said
  std::int64_t year = 0;  ///< of the version; 0: not said
  std::string use;        ///< when to take this stack
  std::string fitted_to;  ///< which runs its figures come from
  std::string newer;      ///< the shipped stack of its later versions; empty: there is none
};

struct Stack {
  Traits traits;
  StackProfile profile;
  Software software;
};

/// "Megatron-LM of 2021, attention unfused"; the name of the stack where its software is not said.
std::string software_text(const Stack& stack);

/// Things that a person chooses when they run a framework. They stand for traits and costs.
struct StackChoice {
  std::string_view key;
  /// What a step is off by, one sigma, where this was chosen otherwise than in the runs that the
  /// stack was fitted to.
  double sigma;
  /// What the stack does now: "attention unfused".
  std::string (*text)(const Stack& stack);
  /// Reads the key, if it is there.
  void (*read)(Fields& fields, Stack& stack);
};
const std::vector<StackChoice>& stack_choices();

/// Makes the choice called `key` as if a file gave it `value`. Throws Error(kInput) for an unknown
/// key or value.
void choose(Stack& stack, std::string_view key, std::string_view value);

}  // namespace stepcast
