#include "tests/emulation/ptx/parser.h"

#include <algorithm>
#include <cctype>
#include <cstdlib>
#include <map>
#include <string>
#include <utility>

#include "tests/emulation/gpu/fault.h"
#include "tests/emulation/ptx/instruction_set.h"

namespace stepcast::emulation::ptx {
namespace {

using Words = std::vector<std::string_view>;
constexpr std::size_t kNowhere = std::string_view::npos;

[[noreturn]] void refuse(const std::string& what) {
  throw Fault(FaultKind::kNotInterpreted, "the PTX interpreter does not know " + what);
}

Words split(std::string_view text, std::string_view separators) {
  Words words;
  for (std::size_t begin = text.find_first_not_of(separators); begin != kNowhere;) {
    const std::size_t end = text.find_first_of(separators, begin);
    words.push_back(text.substr(begin, end - begin));
    begin = text.find_first_not_of(separators, end);
  }
  return words;
}

std::string_view without_leading(std::string_view text, std::string_view characters) {
  return text.substr(std::min(text.find_first_not_of(characters), text.size()));
}

/// Reads an integer, or the bits of a float: 0f3F800000 is 1.0f.
std::uint64_t number_of(std::string_view word) {
  const std::string text(word);
  const bool is_float =
      text.size() > 2 && text[0] == '0' && std::string_view("fFdD").find(text[1]) != kNowhere;
  return is_float ? std::strtoull(text.c_str() + 2, nullptr, 16)
                  : std::strtoull(text.c_str(), nullptr, 0);
}

bool is_digit(char c) { return std::isdigit(static_cast<unsigned char>(c)) != 0; }

/// A declaration such as `.shared .align 4 .b8 name[128]`.
struct Variable {
  std::string_view name = {};
  std::size_t bytes = 0, alignment = 0;
  bool is_dynamic = false;  ///< `.extern`: the launch gives its size.
};

Variable variable_of(std::string_view declaration) {
  const Words words = split(declaration, " \t,;[]");
  Variable variable;
  auto word = words.begin();
  for (; word->starts_with('.'); ++word) {
    if (*word == ".align")
      variable.alignment = number_of(*++word);
    else if (*word == ".extern")
      variable.is_dynamic = true;
    else if (is_digit((*word)[2]))
      variable.bytes = number_of(word->substr(2)) / 8;
  }
  if (variable.alignment == 0) variable.alignment = variable.bytes;
  variable.name = *word;
  if (++word != words.end()) variable.bytes *= number_of(*word);
  return variable;
}

/// Appends the variable to a state space that has `size` bytes so far, and returns its address.
std::size_t append(const Variable& variable, std::size_t& size) {
  const std::size_t address =
      (size + variable.alignment - 1) / variable.alignment * variable.alignment;
  size = address + (variable.is_dynamic ? 0 : variable.bytes);
  return address;
}

/// Returns the mnemonic under which the instruction set lists an instruction. It omits qualifiers
/// that only concern caches, and tells apart the forms of `mov` that split or join a register.
std::string mnemonic_of(std::string_view word, std::string_view statement, std::size_t operands) {
  std::string mnemonic;
  for (const std::string_view part : split(word, "."))
    if (part != "nc" && part != "volatile" && part != "uni" && part != "cg" && part != "ca")
      mnemonic += (mnemonic.empty() ? "" : ".") + std::string(part);
  if (!word.starts_with("mov.")) return mnemonic;
  if (statement.find("%clock64") != kNowhere) return "clock64";
  if (operands == 2) return mnemonic;
  return mnemonic + (statement.find('{') < statement.find(',') ? ".unpack" : ".pack");
}

class Parser {
 public:
  Parser() {
    for (RegisterId id = 0; id < kSpecialRegisters.size(); ++id)
      registers_[std::string(kSpecialRegisters[id])] = id;
  }

  /// Shared variables outside of kernels take memory only in the kernels that use them.
  void read_shared_variables(std::string_view module) {
    for (const std::string_view start : {"\n.shared ", "\n.extern .shared "})
      for (std::size_t at = module.find(start); at != kNowhere; at = module.find(start, at + 1))
        declare_shared(module.substr(at + 1, module.find(';', at) - at - 1));
  }

  void read_head(std::string_view head) {
    for (const std::string_view indented : split(head, "\n")) {
      const std::string_view line = without_leading(indented, " \t");
      if (line.starts_with(".param ")) {
        const Variable parameter = variable_of(line);
        const std::size_t offset = append(parameter, kernel_.parameter_bytes);
        kernel_.parameters.push_back({offset, parameter.bytes});
        registers_[std::string(parameter.name)] = constant(offset);
      } else if (line.starts_with(".maxntid ")) {
        kernel_.launch_bound = 1;
        for (const std::string_view extent : split(line.substr(line.find(' ')), " ,"))
          *kernel_.launch_bound *= number_of(extent);
      }
    }
  }

  void read_body(std::string_view body) {
    for (const std::string_view line : split(body, "\n")) {
      const std::string_view code = without_leading(line.substr(0, line.find("//")), " \t");
      // Line numbers for debuggers are the only statements without a semicolon.
      if (!code.starts_with(".loc\t") && !code.starts_with(".loc ")) (body_ += code) += ' ';
    }
    for (const std::string_view statement : split(body_, ";")) read_statement(statement);
  }

  Kernel finish() {
    for (const auto& [instruction, label] : branches_)
      kernel_.code[instruction].target = labels_.at(label);
    for (const auto& [id, variable] : dynamic_shared_)
      kernel_.constants.push_back({id, append(variable, kernel_.static_shared_bytes)});
    return std::move(kernel_);
  }

 private:
  void declare_shared(std::string_view declaration) {
    const Variable variable = variable_of(declaration);
    shared_variables_[variable.name] = variable;
  }

  /// Braces around statements only limit the scope of names, which never outlive their block.
  void read_statement(std::string_view statement) {
    statement = without_leading(statement, " \t{}");
    while (statement.starts_with('$')) {
      const std::size_t colon = statement.find(':');
      labels_[statement.substr(0, colon)] = kernel_.code.size();
      statement = without_leading(statement.substr(colon + 1), " \t{}");
    }
    if (statement.starts_with(".shared ")) {
      declare_shared(statement);
    } else if (statement.starts_with(".local ")) {
      const Variable variable = variable_of(statement);
      registers_[std::string(variable.name)] = constant(append(variable, kernel_.local_bytes));
    } else if (!statement.empty() && !statement.starts_with('.')) {
      read_instruction(statement);
    }
  }

  void read_instruction(std::string_view statement) {
    Words words = split(statement, " \t,{}");
    Instruction instruction{.semantics = {}, .text = std::string(statement)};
    if (words.front().starts_with('@')) {
      instruction.guard_is_negated = words.front().starts_with("@!");
      instruction.guard = register_of(without_leading(words.front(), "@!"));
      words.erase(words.begin());
    }
    const Semantics* const semantics =
        find_semantics(mnemonic_of(words.front(), statement, words.size() - 1));
    if (semantics == nullptr) refuse("`" + instruction.text + "`");
    instruction.semantics = *semantics;
    if (semantics->flow == Flow::kBranch)
      branches_.emplace_back(kernel_.code.size(), words.back());
    else
      read_operands(Words(words.begin() + 1, words.end()), instruction);
    kernel_.code.push_back(std::move(instruction));
  }

  void read_operands(const Words& words, Instruction& instruction) {
    std::size_t addresses = 0;
    for (const std::string_view word : words) {
      const Words parts = split(word, "[]+|");
      instruction.operands.push_back(register_of(parts.front()));
      if (word.starts_with('['))
        instruction.offsets.at(addresses++) =
            parts.size() > 1 ? static_cast<std::int64_t>(number_of(parts[1])) : 0;
      else if (parts.size() > 1)
        instruction.second_result = register_of(parts[1]);
    }
  }

  RegisterId register_of(std::string_view word) {
    if (is_digit(word[0]) || word[0] == '-') return constant(number_of(word));
    if (word == "WARP_SZ") return constant(kLanes);
    const auto known = registers_.find(word);
    if (known != registers_.end()) return known->second;
    return registers_[std::string(word)] = first_use(word);
  }

  RegisterId first_use(std::string_view name) {
    const auto shared = shared_variables_.find(name);
    if (shared == shared_variables_.end()) {
      // nvcc's registers begin with %, and those of inline assembly are not mangled C++ names.
      if (name.starts_with("_Z") || name.starts_with("__") || name.starts_with('!'))
        refuse("the operand " + std::string(name));
      return new_register();
    }
    const Variable& variable = shared->second;
    if (!variable.is_dynamic) return constant(append(variable, kernel_.static_shared_bytes));
    return dynamic_shared_.emplace_back(new_register(), variable).first;
  }

  RegisterId constant(std::uint64_t value) {
    const auto [entry, is_new] = constants_.try_emplace(value);
    if (is_new) kernel_.constants.push_back({entry->second = new_register(), value});
    return entry->second;
  }

  RegisterId new_register() { return static_cast<RegisterId>(kernel_.registers++); }

  Kernel kernel_;
  std::string body_;  ///< on one line, without comments
  std::map<std::string, RegisterId, std::less<>> registers_;
  std::map<std::uint64_t, RegisterId> constants_;
  std::map<std::string_view, Variable> shared_variables_;
  /// These get their address last, since they follow all static variables.
  std::vector<std::pair<RegisterId, Variable>> dynamic_shared_;
  std::map<std::string_view, std::size_t> labels_;
  std::vector<std::pair<std::size_t, std::string_view>> branches_;  ///< instructions, their labels
};

/// Returns the position of the brace that closes the one at `open`.
std::size_t closing_brace(std::string_view text, std::size_t open) {
  int depth = 0;
  for (std::size_t at = open; at != kNowhere; at = text.find_first_of("{}", at + 1)) {
    depth += text[at] == '{' ? 1 : -1;
    if (depth == 0) return at;
  }
  refuse("where a kernel ends");
}

}  // namespace

Kernel parse_kernel(std::string_view module, std::string_view name) {
  const std::size_t head = module.find(".entry " + std::string(name) + "(");
  if (head == kNowhere) refuse("the kernel " + std::string(name));
  const std::size_t open = module.find('{', head), close = closing_brace(module, open);
  Parser parser;
  parser.read_shared_variables(module.substr(0, head));
  parser.read_head(module.substr(head, open - head));
  parser.read_body(module.substr(open + 1, close - open - 1));
  return parser.finish();
}

}  // namespace stepcast::emulation::ptx
