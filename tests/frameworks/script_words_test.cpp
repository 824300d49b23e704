#include "sim/interop/frameworks/shell/script_words.h"

#include <gtest/gtest.h>

#include "sim/base/error.h"
#include "tests/support/run_program.h"

namespace stepcast {
namespace {

/// Words of all commands, "|" between them and "/" between two commands.
std::string words(const std::string& text, std::map<std::string, std::string> variables = {}) {
  std::string all;
  for (const ScriptCommand& command : read_script(text, "run.sh", std::move(variables)).commands) {
    if (!all.empty()) all += "/";
    for (const ScriptWord& word : command.words)
      all += (&word == command.words.data() ? "" : "|") + word.text;
  }
  return all;
}

TEST(ScriptWords, CommandsEndAtLinesAndOperators) {
  EXPECT_EQ(words("a b\nc; d && e | f # g\n"), "a|b/c/d/e/f");
  EXPECT_EQ(words("a \\\n  b \\\r\n  c"), "a|b|c");
}

TEST(ScriptWords, QuotesKeepWhatTheyHold) {
  EXPECT_EQ(words(R"(a 'b  $c' "d  e" f\ g)"), "a|b  $c|d  e|f g");
}

TEST(ScriptWords, VariablesArePutIn) {
  EXPECT_EQ(words("N=8\nexport M=2\nrun $N ${M} x${N}y \"$N $M\""), "run|8|2|x8y|8 2");
  EXPECT_EQ(words("ARGS='--a 1 --b'\nrun $ARGS \"$ARGS\""), "run|--a|1|--b|--a 1 --b");
  EXPECT_EQ(words("run ${N:-4} ${M:-'x'}", {{"N", "16"}}), "run|16|'x'");
}

TEST(ScriptWords, WhatTheScriptDoesNotSayStays) {
  EXPECT_EQ(words("run $N ${M} $(hostname) `date`"), "run|$N|${M}|$(hostname)|`date`");
}

TEST(ScriptWords, ArraysAreListsOfWords) {
  EXPECT_EQ(words("A=(--x 1 # one\n  --y '2 3')\nA+=(--z)\nrun \"${A[@]}\" end"),
            "run|--x|1|--y|2 3|--z|end");
}

TEST(ScriptWords, ArithmeticIsDone) {
  EXPECT_EQ(words("G=8\nN=4\nrun $((G*$N)) $(( (${G} + 1) * 2 - 20 / 3 % 4 ))"), "run|32|16");
  EXPECT_EQ(words("run $((1/0)) $((X+1)) $((99999999999999*99999999999999))"),
            "run|$((1/0))|$((X+1))|$((99999999999999*99999999999999))");
}

TEST(ScriptWords, EveryBranchIsReadAndNamed) {
  const ScriptCommands script = read_script("if a; then\n b\nelse\n c\nfi\n", "run.sh");
  EXPECT_EQ(script.branches, std::vector<int>{1});
  EXPECT_EQ(words("if a; then\n b\nelse\n c\nfi"), "if|a/b/c/fi");
}

TEST(ScriptWords, TheLastCommandHasTheWordsThatBashGivesIt) {
  for (const std::string script : {
           "declare -a A=(--x 1)\ndeclare -r -x B=2\nrun \"${A[@]}\" $B",
           "A=(--x 1)\nB=(--y)\nC=\"p ${A[@]} ${B[@]}\"\nC+=\" q\"\nrun \"$C\" $C",
           "W=0; M=a\n[ \"$W\" = 1 ] && M=b\n[ $W = 1 ] || N=c\nrun $M $N",
           "W=0; M=a\n[ $W = 0 ] &&\n M=b\n[[ $W == 1 ]] && N=c || N=d\nrun $M $N",
           R"(A=1; B=2
              if [ $A = 0 ] && [ $B = 2 ]; then M=a
              elif [ $A = 0 ] || [ $B = 2 ]; then M=b; else M=c; fi
              run $M)",
           "E=\nF=x\nif [ -z \"$E\" ]; then M=a; fi\nif [ -z $F ]; then M=b; fi\nrun $M",
           "S=7b\ncase $S in\n 1b|7b) L=32; H=4;;\n 7*) L=80 ;;\n *) L=0\nesac\nrun $L $H",
           "S=x; T=b\ncase $S in a) L=1;; *) case $T in (a) L=2;; (b) L=3;; esac;; esac\nrun $L",
           "S=a; L=1\nif [ $S = b ]; then case $S in a) L=2;; esac; L=3; fi\nrun $L",
       }) {
    const ProgramRun bash =
        run_program({"/bin/bash", "-c", "run() { printf run; printf '|%s' \"$@\"; }\n" + script});
    const std::string all = "/" + words(script);
    EXPECT_EQ(all.substr(all.rfind('/') + 1), bash.out) << script;
    EXPECT_TRUE(read_script(script, "run.sh").branches.empty()) << script;
  }
}

TEST(ScriptWords, AnUndecidedTestBeforeAnOperatorIsNamed) {
  EXPECT_EQ(read_script("cd x && a\n[ $X = 1 ] && M=b\ncase $X in a) b;; esac", "run.sh").branches,
            (std::vector{2, 3}));
}

TEST(ScriptWords, SlurmSetsTheNumberOfNodes) {
  const std::string script = "#SBATCH --nodes=4  # not --nodes 2\nrun ${SLURM_NNODES:-1}";
  EXPECT_EQ(words(script), "run|4");
  EXPECT_EQ(words(script, {{"SLURM_NNODES", "8"}}), "run|8");
}

TEST(ScriptWords, WhatIsNeverClosedIsNamedByItsLine) {
  for (const char* text : {"a\nb 'c", "a\nb \"c", "a\nb `c", "a\nb $(c", "a\nB=(c", "a\nb ${c"}) {
    try {
      read_script(text, "run.sh");
      ADD_FAILURE() << text;
    } catch (const Error& error) {
      EXPECT_EQ(std::string(error.what()).find("run.sh:2"), 0U) << error.what();
    }
  }
}

TEST(ScriptWords, VariablesThatGrowAndGrowAreRefused) {
  std::string text = "A=aaaaaaaaaaaaaaaa\n";
  for (int i = 0; i < 40; ++i) text += "A=$A$A\n";
  EXPECT_THROW(read_script(text, "run.sh"), Error);
}

}  // namespace
}  // namespace stepcast
