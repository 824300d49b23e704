#include "tests/emulation/ptx/instruction_set.h"

namespace stepcast::emulation::ptx {
namespace {

InstructionSet all_instructions() {
  InstructionSet set = {{"bra", {.flow = Flow::kBranch}},
                        {"ret", {.flow = Flow::kExit}},
                        {"exit", {.flow = Flow::kExit}}};
  add_arithmetic(set);
  add_memory_instructions(set);
  add_collective_instructions(set);
  return set;
}

}  // namespace

const Semantics* find_semantics(const std::string& mnemonic) {
  static const InstructionSet instructions = all_instructions();
  const auto found = instructions.find(mnemonic);
  return found != instructions.end() ? &found->second : nullptr;
}

}  // namespace stepcast::emulation::ptx
