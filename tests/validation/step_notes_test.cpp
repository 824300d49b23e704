#include <gtest/gtest.h>

#include "sim/apps/fit/validation/tables/step_row.h"

namespace stepcast {
namespace {

StepRow with_notes(const std::string& notes, StepRow row = {}) {
  row.notes = notes;
  fill_cells_from_notes(row);
  return row;
}

TEST(StepNotes, PhrasesFillTheirColumnsAndAreListed) {
  const StepRow row = with_notes("core 0.6; FlashAttention 2; sends whole tensors between stages");
  EXPECT_EQ(row.attention, "flash2");
  EXPECT_EQ(row.scatter_gather_p2p, false);
  EXPECT_EQ(row.from_notes,
            (std::vector<NotedCell>{{"FlashAttention 2", "attention", "flash2"},
                                    {"whole tensors between stages", "scatter_gather_p2p", "0"}}));
  EXPECT_EQ(with_notes("CP all-to-all").cp_exchange, "ulysses");
  EXPECT_EQ(with_notes("w/o MTP").mtp_num_layers, 0);
}

TEST(StepNotes, ANegatedOrComparedPhraseIsIgnored) {
  for (const char* notes :
       {"AdamW baseline (not Muon)", "twice as fast as unfused attention", "No Muon",
        "non-Muon run", "doesn't use Muon", "AdamW instead of Muon", "AdamW vs. Muon",
        "slower than with Muon", "without Lion or Muon", "Muon was not used", "Muon=False",
        "Muon (disabled)", "compared to NeMo 24.07", "not power limited to 300 W"})
    EXPECT_TRUE(with_notes(notes).from_notes.empty()) << notes;
}

TEST(StepNotes, ANegationOfSomethingElseLeavesThePhrase) {
  for (const char* notes :
       {"Muon, not AdamW", "Muon (not AdamW)", "no dropout with Muon", "tuned or not; Muon",
        "Muon instead of AdamW", "Muon not tuned", "row 1 has no Muon, but this has Muon"})
    EXPECT_EQ(with_notes(notes).optimizer, "muon") << notes;
  EXPECT_EQ(with_notes("cuDNN attention rather than FlashAttention 2").attention, "cudnn");
}

TEST(StepNotes, ADeniedPlannedOrAbandonedSettingIsIgnored) {
  for (const char* notes :
       {"Muon: no", "Muon? Not yet", "Muon diverged so we went back to AdamW", "TODO try Muon",
        "TODO: Muon", "we plan to switch to Muon", "would like to use Muon", "Muon is planned",
        "switched from Muon to AdamW", "from NeMo 24.07 to 25.04", "no longer limited to 300 W",
        "Muon is no longer used", "stopped using Muon", "replaced Muon with AdamW",
        "Muon was replaced by AdamW"})
    EXPECT_TRUE(with_notes(notes).from_notes.empty()) << notes;
}

TEST(StepNotes, AnAdoptedSettingCounts) {
  for (const char* notes :
       {"switched from AdamW to Muon", "AdamW diverged so we went back to Muon", "reverted to Muon",
        "AdamW was replaced with Muon", "Muon replaced AdamW", "Muon: no weight decay",
        "Muon diverged at step 900", "second try with Muon", "Muon; TODO try FP8",
        "speedup from Muon"})
    EXPECT_EQ(with_notes(notes).optimizer, "muon") << notes;
}

TEST(StepNotes, AWarningOffersOnlyAColumnThatOverridesThePhrase) {
  PhraseWarnings warnings;
  warnings.add(with_notes("FlashAttention 2, Muon"));
  EXPECT_TRUE(warnings.notes().at(0).text.ends_with("or fill in the column attention"));
  EXPECT_TRUE(warnings.notes().at(1).text.ends_with("reword or remove the phrase"));
}

TEST(StepNotes, AColumnTakesPrecedence) {
  StepRow given;
  given.attention = "cudnn";
  const StepRow row = with_notes("FlashAttention 2", given);
  EXPECT_EQ(row.attention, "cudnn");
  EXPECT_TRUE(row.from_notes.empty());
}

TEST(StepNotes, NumbersFollowTheirPhrases) {
  EXPECT_EQ(with_notes("24 heads of 128, wider than the hidden size").head_dim, 128);
  EXPECT_EQ(with_notes("CE fusion; dense_layers=1; 8 GPUs").dense_layers, 1);
  EXPECT_EQ(with_notes("fp32 accumulation; ddp bucket 25 MB; async").ddp_bucket_mb, 25);
  EXPECT_EQ(with_notes("dense_layers=0").dense_layers, 0);
  EXPECT_EQ(with_notes("limited to 8 GPUs; limited to 1,000 W").power_limit_watts, 1000);
  EXPECT_FALSE(with_notes("limited to 8, WandB on; limited to 8").power_limit_watts);
  EXPECT_EQ(with_notes("NeMo 26.04.01; dropless").release, "26.04");
  EXPECT_TRUE(with_notes("heads of state; ddp bucket large; NeMo 3").from_notes.empty());
}

TEST(StepNotes, ASentenceMayGoOnAfterASize) {
  EXPECT_EQ(with_notes("ddp bucket 25 MB.").ddp_bucket_mb, 25);
}

TEST(StepNotes, AWarningSuggestsOnlyColumnsThatExist) {
  StepRow row;
  row.from_notes = {{"weights to fp32", "upcast_frozen", "1"}};
  PhraseWarnings warnings;
  warnings.add(row);
  EXPECT_EQ(warnings.notes().front().text.find("column"), std::string::npos);
}

TEST(StepNotes, OnlyExpertsDropTokens) {
  StepRow experts;
  experts.num_experts = 8;
  EXPECT_EQ(with_notes("even load, token-drop", experts).capacity_factor, 1);
  StepRow named;
  named.ep = 8;
  EXPECT_EQ(with_notes("token-drop", named).capacity_factor, 1);
  EXPECT_EQ(with_notes("token-drop").capacity_factor, std::nullopt);
}

}  // namespace
}  // namespace stepcast
