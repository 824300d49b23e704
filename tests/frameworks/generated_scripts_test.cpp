// Random launch scripts must give the flags that bash gives, or an error. For a longer run, set
// STEPCAST_SCRIPTS to the number of scripts.
#include <gtest/gtest.h>

#include <cstdio>
#include <cstdlib>
#include <map>
#include <random>
#include <utility>

#include "sim/apps/interop/shell/script_flags.h"
#include "sim/base/file_io.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"
#include "tests/support/run_program.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

using Grammar = std::map<char, std::vector<std::string>>;

// clang-format off
/// In a rule, ~X stands for a random rule of X. The first rule of each symbol is not recursive.
const Grammar kKnownShell = {
    {'n', {"1", "2", "3", "4", "0"}},
    {'v', {"A", "B", "C"}},  // numbers
    {'s', {"S", "T"}},       // strings of flags
    {'a', {"P", "Q"}},       // arrays
    {'g', {"f", "g"}},       // functions
    {'N',                    // a number
     {"~n", "$~v", "${~v}", "\"$~v\"", "$((~E))", "${~v:-~N}", "${E:-~N}", "${E-~n}", "${U:=~n}",
      "$(echo ~N)", "`expr $~v + ~n`", "$(echo \"$~v * ~n\" | bc)", "${#~a[@]}", "${#~v}", "$[~E]",
      "${1:-~n}", "$#", "${~v:+~n}", "${W%%b*}", "${W:0:1}", "${W/b/~n}", "${M[k~n]:-~n}",
      "$(printf %d ~n)", "$(printf %q \"$S\")", "${L[~n]}", "${L[-1]}", "${!R}", "$(~C && echo ~n || echo ~n)", "$?"}},
    {'E',
     {"~n", "~v", "$~v", "~E + ~E", "(~E) * ~E", "~E % 3", "~E < ~E", "~v++", "--~v", "(~v += ~n)",
      "(~E ? ~E : ~E)", "~E && ~E", "~E || ~E", "!~v", "2 ** ~n", "(~E) / 2", "L[1]", "~E == ~E"}},
    {'F',  // flags
     {"--k~n", "--k~n $~v", "--k~n=${~v}", "--seed $~v", "$~s", "${~a[@]}", "${~a[*]}", "~F ~F",
      "${~v:+--k~n}", "${~s/k1/k2}", "${~s#--k1}", "--k~n $((~E))"}},
    {'W',  // words of a command
     {"--k~n", "~F", "--k~n ~N", "\"${~a[@]}\"", "\"$@\"", "$*", "${~a[@]:1}", "--k{1,2}", "~W ~W",
      "--k~n 'a b' \"\"", "~W \\\n ~W", "--k~n \"$~s\"x", "${@:2}", "--k~n a\\ $'b\\tc'"}},
    {'C',  // a condition
     {"[ $~v = ~n ]", "[ \"$~v\" != ~N ]", "[[ $~v -lt ~N ]]", "test ~N -ge ~N", "((~E))", "true",
      "false", "[ -z \"$~s\" ]", "[ -z $E ]", "[ -n $E ]", "[ -n \"${E}\" ]", "[[ $W == *b ]]",
      "[[ $~s == *k~n* && ! ( $~v == ~n || -z $U ) ]]",
      "[ $~v -eq ~n -o $~v -gt ~n -a ! -z \"$~s\" ]", "~C && ~C", "~C || ~C", "! [ $~v -le ~n ]",
      "{ ~C; }", "[[ $W =~~ ^[0-3]+b$ ]]", "[ $# -gt 0 ]", "[[ -v U ]]", "[ \"x$E\" = x ]",
      "[[ $W == \"*b\" ]]", "[ \"$U\" ]"}},
    {'X',  // a simple statement
     {"~v=~N", "~v=~N", "~s=\"~F\"", "~s+=\" ~F\"", "~s=\"$~s ~F\"", "~a=(~W)", "~a+=(~W)",
      "export ~v=~N ~v=~N", "declare -a ~a=(~W)", "let ~v+=~n", "((~v = ~E))", "W=~nb", "unset U",
      "L[~n]=~n", "M[k~n]=~n", "eval \"~v=\\$~v\"", "eval '~X'", "read ~v ~v <<< \"~n ~n\"",
      "IFS=, read -ra ~a <<< \"--k~n,~n\"", "set -- --k~n ~n", "shift", "export ~s", "~s=", "U=~n",
      "printf -v ~v %s ~N", "~v=~n true", "source ./beside.sh", ": ${U:=~n}", "R=~v", "~a=()",
      "export -n ~v", "echo ~N > /dev/null", "~v=~n ~v=$~v"}},
    {'B', {"~X", "~S", "~S\n~S", "~S; ~S"}},
    {'J',  // the body of a loop
     {"~X", "~B", "~C && break; ~B", "~B\nif ~C; then continue; fi\n~X"}},
    {'S',
     {"~X", "~X", "~C && ~X", "~C || ~X", "~C && ~X || ~X", "if ~C; then ~B; fi",
      "if ~C\nthen\n~B\nelif ~C; then ~B; else ~B; fi", "( ~B )", "{ ~B; }", "~X | cat",
      "case ~N in 1|3) ~B;; [24]) ~B;& 0) ~X;;& *) ~X;; esac", "for ~v in ~N ~N; do ~J; done",
      "for i in {1..2} $(seq ~n); do ~J; done", "for ((j = 0; j < 2; j++)); do ~X; done",
      "w=0; until [ $((w += 1)) -gt ~n ]; do ~X; ~C && break; done", "~g ~N ~N", "~v=~n ~g ~n",
      "~C || exit ~n", "if ~g ~n; then ~X; fi", "{ ~s=$(cat <<END\n~F\n ~F\nEND\n); }",
      "{ read -r -d '' ~s <<'END'\n--k~n ~n\nEND\n}", "{ ~X # ~X\n}"}},
    {'D',  // the body of a function
     {"~X", "local ~v=~N; ~X; ~X", "~C && return ~n; ~X", "local ~s; ~X; ~C", "~v=$1; shift; ~X",
      "if ~C; then local ~v=~n; fi; ~X"}},
    {'T',
     {"torchrun t.py --num-layers $A --b $B --c $C $S $T ${P[@]}",
      "torchrun t.py --num-layers 1 ~F"}},
    {'R',  // the start of the training
     {"~T", "~T ~W", "~T \"${Q[@]}\" 2>&1 | cat", "CMD=\"~T\"; echo $CMD > /dev/null; eval $CMD",
      "CMD=\"~T\"; $CMD", "srun bash -c \"~T\"", "export A S; bash -c '~T'", "bash <<END\n~T\nEND",
      "cat > job$$.sh <<END\n~T\nEND", "cat > job.sh <<END\n~T\nEND\nbash job.sh",
      "h() { ~T \"$@\"; }; h ~W", "if ~C; then ~T; else ~T; fi", "for ~v in ~n ~n; do ~T; done",
      "~T &\nwait", "echo \"~T\" | bash",
      "~v=~n bash -c 'torchrun t.py --num-layers ${A:-9} --b ${B:-9} \"$@\"' x ~W"}},
};

/// Constructs whose values are known only at run time. bash finds the files `secret` and
/// `hidden.sh`, but the script reader does not.
const Grammar kUnknownShell = {
    {'N', {"$(cat secret)", "$(probe ~n)", "${~v//[12]/3}"}},
    {'F', {"$(probe --k~n)", "--seed $(probe ~n)", "--save $(probe x)/y"}},
    {'C',
     {"[ -f secret ]", "[ -d secret ]", "grep -q ~n secret", "probe > /dev/null",
      "[ \"$E\" = ~n ]"}},
    {'X',
     {"source ./hidden.sh", "read ~v < secret", "eval \"$(probe ~v=~n)\"", "hidden 2> /dev/null",
      "mapfile -t ~a < <(probe --k~n)", "~s=$(echo $~s | tr 1 2)", "unset '~a[0]'"}},
    {'S',
     {"for ~v in $(probe ~n ~n); do ~J; done", "while read -r line; do ~J; done < secret",
      "if [ -f secret ]; then ~s+=\" --seed ~n\"; fi", "[ -d secret ] || ~a+=(--save x)"}},
};
// clang-format on

class ScriptGenerator {
 public:
  explicit ScriptGenerator(unsigned seed) : random_(seed), has_unknowns_(seed % 2 == 1) {}

  std::string script() {
    return expand(
        "A=~n B=~n C=~n W=1b R=A S=--k~n T= P=(--k~n) Q=() L=(4 3 2 1 0); declare -A M=([k1]=2)\n"
        "f() { ~D; }\nfunction g {\n~D\n}\n~S\n~S\n~S\n~S\n~R\n",
        0);
  }

 private:
  std::string expand(const std::string& rule, int depth) {
    std::string text;
    for (std::size_t i = 0; i < rule.size(); ++i)
      if (rule[i] != '~' || rule[++i] == '~')
        text += rule[i];
      else
        text += expand(choose(rule[i], depth), depth + 1);
    return text;
  }

  const std::string& choose(char symbol, int depth) {
    const bool is_unknown = has_unknowns_ && kUnknownShell.contains(symbol) && random_() % 8 == 0;
    const std::vector<std::string>& rules = (is_unknown ? kUnknownShell : kKnownShell).at(symbol);
    return rules[depth > 4 && symbol < 'a' ? 0 : random_() % rules.size()];
  }

  std::mt19937 random_;
  bool has_unknowns_;
};

bool is_free_flag(std::string_view flag) { return is_one_of(flag, {"--seed", "--save"}); }

/// Returns the words after the program, except for free flags and overridden values.
std::string relevant_words(FlagList flags) {
  std::string text;
  for (const Flag& flag : flags.all()) {
    if (is_free_flag(flag.name)) continue;
    text += " " + flag.name;
    if (flags.find(flag.name) != &flag) continue;
    for (const std::string& value : flag.values) text += " <" + value + ">";
  }
  return text;
}

/// Runs each script, and prints its number and the arguments of each call of torchrun.
constexpr const char* kOracle = R"(
torchrun() { printf '%s\037' "$NUMBER" "$@" >&3; printf '\036' >&3; }
srun() { "$@"; }
probe() { echo "$@"; }
export -f torchrun srun probe
for ((NUMBER = 0; NUMBER < $1; NUMBER++)); do
  NUMBER=$NUMBER bash $NUMBER.sh 3>&1 > /dev/null 2> $NUMBER.err < /dev/null
done)";

TEST(GeneratedScripts, GiveWhatBashGivesOrAnError) {
  const char* const wanted = std::getenv("STEPCAST_SCRIPTS");
  const int count = wanted == nullptr ? 150 : std::stoi(wanted);
  const ScratchFolder for_bash, for_reader;
  for (const ScratchFolder* folder : {&for_bash, &for_reader})
    folder->write("beside.sh", "B=$((A + 1))\n[ $A = 2 ] && return\nT=\"$T --beside\"\n");
  for_bash.write("secret", "3\n");
  for_bash.write("hidden.sh", "A=7; U=5; S+=' --hidden'; hidden() { C=8; }\n");
  std::vector<std::string> scripts;
  for (int i = 0; i < count; ++i)
    for_bash.write(std::to_string(i) + ".sh", scripts.emplace_back(ScriptGenerator(i).script()));
  const ProgramRun bash = run_program({"/usr/bin/env", "-i", "PATH=/usr/bin:/bin", "bash", "-c",
                                       kOracle, "oracle", std::to_string(count)},
                                      {.folder = for_bash.root()});
  const FlagRules rules{"--num-layers", is_free_flag, is_free_flag, [](FlagList&, bool) {}};
  int compared = 0, launches = 0;
  for (std::string call : split_at(bash.out, "\036")) {
    std::vector<std::string> words;
    for (std::size_t end = 0; (end = call.find('\037')) != std::string::npos;
         call.erase(0, end + 1))
      words.push_back(call.substr(0, end));
    const std::string number = std::exchange(words[0], "torchrun");
    const std::string& script = scripts[std::stoi(number)];
    // After an error in an expansion, bash abandons the whole command, which is not modeled.
    if (read_text_file(for_bash.path(number + ".err"), 1 << 20).find("error") != std::string::npos)
      continue;
    ++launches;
    try {
      const FlagList flags = read_script_flags(script, for_reader.path("run.sh"), rules, {}, "");
      EXPECT_EQ(relevant_words(flags), relevant_words(read_command_flags(words, "bash", rules, {})))
          << "script " << number << ":\n"
          << script;
      ++compared;
    } catch (const Error& error) {
      EXPECT_EQ(error.kind(), ErrorKind::kInput) << script;
      EXPECT_GT(error.problems().front().line, 0) << error.what() << "\n" << script;
    }
  }
  std::printf("%d of %d launches were imported\n", compared, launches);
  EXPECT_GT(compared, count / 2);
}

}  // namespace
}  // namespace stepcast
