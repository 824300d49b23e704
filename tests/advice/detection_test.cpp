// Plants a pattern in a stored record, and checks what a rule makes of it.
#include <gtest/gtest.h>

#include <functional>

#include "sim/capture/record_defaults.h"
#include "sim/capture/sdpa_backend.h"
#include "sim/predict/load/load_capture.h"
#include "sim/workload/recorded_step.h"
#include "tests/advice/stored_scripts.h"

namespace stepcast::advice {
namespace {

using Plant = std::function<void(RankRecord&)>;

std::optional<Finding> found(std::string_view rule, const std::string& name, const Plant& plant) {
  const Scenario scenario = stored_script(name);
  RankRecord rank = load_record(scenario.recorded->origin.file).ranks[0];
  plant(rank);
  return rule_named(rule).find(EditableStep(std::move(rank)), predict(scenario).report);
}

Plant replacing(const std::string& text, const std::string& other) {
  return [=](RankRecord& rank) { std::ranges::replace(rank.memory.texts, text, other); };
}

Plant in_each(const std::string& name, const std::function<void(RecordedOperator&)>& change) {
  return [=](RankRecord& rank) {
    for (StepEntry& entry : rank.step)
      if (auto* op = std::get_if<RecordedOperator>(&entry); op && rank.text(op->name) == name)
        change(*op);
  };
}

TEST(Detection, AutocastHasTheWordsOfTheFrameworkAndTheTypeOfTheGpu) {
  const auto change = [](const std::string& library, const std::string& generation) {
    return found(
               "autocast", "decoder-none",
               [&](RankRecord& rank) {
                 rank.sites.model_calls = {parse_source_location("a.py:1 (in " + library + ":2)")};
                 rank.header.generation = generation;
               })
        .value()
        .edit.change;
  };
  EXPECT_EQ(change("transformers/trainer.py", "ampere"), "TrainingArguments(bf16=True)");
  EXPECT_EQ(change("lightning/pytorch/a.py", "volta"), R"(Trainer(precision="16-mixed"))");
  EXPECT_EQ(change("other.py", "turing"), R"(torch.autocast("cuda", torch.float16))");
}

TEST(Detection, OnlyAModelOfTransformersHasItsCheckpointingMethod) {
  for (const bool is_wrapped : {false, true}) {
    const auto finding = found("checkpointing", "decoder-none", [&](RankRecord& rank) {
      rank.sites.model_calls = {parse_source_location(is_wrapped ? "a.py:9" : "a.py:1")};
      replacing(marked_line("sdpa"), "a.py:1 (in transformers/models/a.py:2)")(rank);
    });
    EXPECT_EQ(finding.value().edit.change.starts_with("model."), !is_wrapped);
  }
}

TEST(Detection, SdpaTakesOnlyWhatItCanExpress) {
  EXPECT_FALSE(found("sdpa", "decoder-autocast", replacing("aten.div", "aten.tanh")));
  EXPECT_FALSE(found("sdpa", "decoder-autocast", replacing("aten._softmax", "aten.mul")));
  const Plant padded = in_each("aten.masked_fill", [](RecordedOperator& op) {
    op.inputs[1].shape = {16, 1, 1, 1024};
  });
  const std::string how = found("sdpa", "decoder-autocast", padded).value().edit.how;
  EXPECT_EQ(how.find("is_causal"), std::string::npos);
  EXPECT_NE(how.find("attn_mask"), std::string::npos);
}

TEST(Detection, AGradientPenaltyRulesOutCompilationAndSdpa) {
  const Plant stated = [](RankRecord& rank) { rank.header.has_double_backward = true; };
  const Plant of_older_record = [](RankRecord& rank) {
    in_each("aten.gelu_backward", [](RecordedOperator& op) { op.phase = Phase::kRecompute; })(rank);
    Record record{.file = "", .ranks = {rank}};
    complete_record(record);
    rank = record.ranks[0];
  };
  for (const Plant& penalty : {stated, of_older_record})
    for (const char* rule : {"compile", "sdpa"}) EXPECT_FALSE(found(rule, "decoder-none", penalty));
}

/// Returns the step of a stored record after the edit of `rule`.
EditableStep rewritten(std::string_view rule, const std::string& name, const Plant& plant) {
  RankRecord rank = load_record(stored_script(name).recorded->origin.file).ranks[0];
  plant(rank);
  EditableStep step(std::move(rank));
  found(rule, name, plant).value().rewrite(step);
  step.commit();
  return step;
}

TEST(Detection, CompilationIsPricedOnlyForTheCodeThatItNames) {
  const Plant nothing = [](RankRecord&) {};
  EXPECT_EQ(found("compile", "fsdp-none", nothing).value().edit.changes.at(0).arguments.at(0),
            "for block in model.blocks: block.compile()");
  const EditableStep blocks = rewritten("compile", "fsdp-none", nothing);
  EXPECT_FALSE(blocks.has("gelu gelu_backward"));
  for (const char* outside : {"embedding", "_log_softmax", "_log_softmax_backward_data"})
    EXPECT_TRUE(blocks.has(outside)) << outside;
  const EditableStep loss = rewritten("compile_loss", "fsdp-none", nothing);
  EXPECT_FALSE(loss.has("_log_softmax _log_softmax_backward_data"));
  EXPECT_TRUE(loss.has("gelu") && loss.has("gelu_backward"));
  // The activations now run in a second model, for which the script has no name.
  EXPECT_TRUE(rewritten("compile", "decoder-host_reads",
                        in_each("aten.gelu",
                                [](RecordedOperator& op) {
                                  op.arguments.push_back({"model", {1}});
                                }))
                  .has("gelu"));
}

TEST(Detection, AModelThatReadsValuesIsPromisedNoGainFromCompilation) {
  const Finding finding =
      found("compile", "decoder-none", [](RankRecord& rank) {
        const auto first = std::ranges::find_if(rank.step, [](const StepEntry& entry) {
          const auto* const op = std::get_if<RecordedOperator>(&entry);
          return op && op->phase == Phase::kForward && op->module != 0;
        });
        rank.step.insert(first + 1,
                         StreamCall{.kind = StreamCall::Kind::kSyncStream,
                                    .source = std::get<RecordedOperator>(*first).source});
      }).value();
  EXPECT_FALSE(finding.rewrite);
  EXPECT_TRUE(finding.edit.changes.empty());
}

TEST(Detection, AReadAtTheEndOfForwardRulesOutAGainButOneInTheLoopDoesNot) {
  for (const bool is_in_loop : {false, true}) {
    const Plant read = [&](RankRecord& rank) {
      const auto last =
          std::find_if(rank.step.rbegin(), rank.step.rend(), [](const StepEntry& entry) {
            const auto* const op = std::get_if<RecordedOperator>(&entry);
            return op && op->phase == Phase::kForward && op->module != 0;
          });
      const auto next = std::find_if(last.base(), rank.step.end(), [](const StepEntry& entry) {
        return std::holds_alternative<RecordedOperator>(entry);
      });
      const auto source = std::get<RecordedOperator>(is_in_loop ? *next : *last).source;
      rank.step.insert(next, StreamCall{.kind = StreamCall::Kind::kSyncStream, .source = source});
    };
    EXPECT_EQ(found("compile", "decoder-none", read).value().rewrite != nullptr, is_in_loop);
  }
}

TEST(Detection, ALossThatReadsValuesIsNotCompiled) {
  EXPECT_FALSE(found("compile_loss", "fsdp-none", [](RankRecord& rank) {
    StreamCall read{.kind = StreamCall::Kind::kSyncStream};
    in_each("aten._log_softmax", [&](RecordedOperator& op) { read.source = op.source; })(rank);
    rank.step.emplace_back(read);
  }));
}

TEST(Detection, RecomputingBatchNormChangesTheModel) {
  const Plant batch_norm = replacing("aten.native_layer_norm", "aten.native_batch_norm");
  const Edit edit = found("checkpointing", "decoder-host_reads", batch_norm).value().edit;
  EXPECT_NE(edit.caveat.find("running statistics twice"), std::string::npos);
  EXPECT_EQ(edit.numerics, Numerics::kModel);
}

TEST(Detection, CompilationStatesWhatItNeeds) {
  const auto with_model = [](bool ModelSite::*flag) {
    return found("compile", "ddp-none",
                 [=](RankRecord& rank) { rank.sites.models[0].*flag = true; })
        .value();
  };
  EXPECT_NE(with_model(&ModelSite::has_flat_parameters).edit.how.find("use_orig_params=True"),
            std::string::npos);
  EXPECT_EQ(with_model(&ModelSite::compiles_forward).edit.changes.at(0).arguments.at(0),
            "model.module.forward = torch.compile(model.module.forward)");
  EXPECT_FALSE(with_model(&ModelSite::takes_arrays).rewrite);
  const Plant reads_in_checkpoint = [](RankRecord& rank) {
    const auto recomputed = std::ranges::find_if(rank.step, [](const StepEntry& entry) {
      const auto* const op = std::get_if<RecordedOperator>(&entry);
      return op && op->phase == Phase::kRecompute;
    });
    rank.step.insert(recomputed + 1, StreamCall{StreamCall::Kind::kSyncStream});
  };
  EXPECT_FALSE(found("compile", "decoder-checkpointing", reads_in_checkpoint).value().rewrite);
  const Plant under_fsdp1 = [&](RankRecord& rank) {
    reads_in_checkpoint(rank);
    rank.sites.models[0].has_flat_parameters = true;
  };
  EXPECT_NE(
      found("compile", "decoder-checkpointing", under_fsdp1).value().edit.caveat.find("groups"),
      std::string::npos);
  EXPECT_FALSE(found("compile", "ddp-none", [](RankRecord& rank) {
    rank.header.warnings.push_back({.code = "compiled_nothing"});
  }));
}

TEST(Detection, ARecordWithoutNamesGetsTheSameEditsWithoutAPatch) {
  const Plant older = [](RankRecord& rank) {
    rank.sites.models.clear();
    rank.sites.passes.clear();
  };
  for (const char* rule : {"autocast", "tf32", "channels_last", "compile"}) {
    const Finding finding =
        found(rule, rule[0] == 'c' ? "images-none" : "decoder-none", older).value();
    EXPECT_TRUE(finding.rewrite && finding.edit.changes.empty() && !finding.edit.sources.empty())
        << rule;
  }
}

TEST(Detection, TheLargerPeakOfAnotherStepIsKept) {
  RankRecord rank = load_record(stored_script("decoder-none").recorded->origin.file).ranks[0];
  const Bytes huge(std::int64_t{1} << 36);
  std::ranges::find(rank.memory.allocations, BufferCategory::kActivations, &Allocation::category)
      ->size = huge;
  const Bytes peak = replay_allocator(rank.memory, huge).peak.total;
  EXPECT_NEAR(replay_allocator(EditableStep(rank).record().memory, huge).peak.total / peak, 1,
              1e-4);
}

TEST(Detection, GroupedConvolutionsGetNoGainFromChannelsLast) {
  const Plant grouped = in_each("aten.convolution", [](RecordedOperator& op) {
    op.arguments.insert(op.arguments.begin(), {"groups", {2}});
    op.inputs[1].shape[1] /= 2;
  });
  EXPECT_FALSE(found("channels_last", "images-autocast", grouped).value().rewrite);
}

TEST(Detection, CodeThatTheUserCannotChangeIsLeftAlone) {
  EXPECT_FALSE(found("host_reads", "decoder-none",
                     replacing(marked_line("host_reads"), "a.py:1 (in library/b.py:2)")));
  EXPECT_FALSE(found("fused_optimizer", "decoder-none", [](RankRecord& rank) {
    rank.sites.optimizers[0].name = "torch.optim.NAdam";
  }));
}

TEST(Detection, CopiesToTheGpuMayBlockOrBePageable) {
  const Plant copies = replacing("aten.max", "host_to_device");
  EXPECT_EQ(found("blocking_copies", "decoder-none", copies).value().edit.sources.at(0).text,
            marked_line("host_reads"));
  EXPECT_FALSE(found("host_reads", "decoder-none", copies));
  for (const std::int64_t pinned : {0, 1}) {
    const Plant batch = [&](RankRecord& rank) {
      in_each("aten.randn", [&](RecordedOperator& op) {
        op.arguments = {{"pinned", {pinned}}};
      })(rank);
      replacing("aten.randn", "host_to_device")(rank);
    };
    EXPECT_EQ(found("pin_memory", "images-none", batch).has_value(), pinned == 0);
  }
}

TEST(Detection, PaddingAnEmptiedCacheAndAKeptGraphAreNamed) {
  EXPECT_TRUE(found("padding", "decoder-none", [](RankRecord& rank) { rank.sites.padding = 0.6; })
                  .value()
                  .edit.how.starts_with("60 %"));
  EXPECT_TRUE(found("empty_cache", "decoder-none", [](RankRecord& rank) {
    rank.step.emplace_back(AllocatorCall{AllocatorCall::Kind::kEmptyCache});
  }));
  const Plant keeps_scores = [](RankRecord& rank) {
    const std::string line = marked_line("sdpa");
    rank.header.steps = 0;
    for (AllocatorCall& call : rank.memory.calls)
      if (call.kind == AllocatorCall::Kind::kFree &&
          rank.text(rank.memory.allocations[call.allocation].source) == line)
        call.kind = AllocatorCall::Kind::kSynchronize;
  };
  EXPECT_EQ(found("kept_graph", "decoder-none", keeps_scores).value().edit.sources.at(0).text,
            marked_line("sdpa"));
}

TEST(Detection, AFrozenTransformersModelIsNotCheckpointed) {
  const Plant encoder = [](RankRecord& rank) {
    rank.memory.texts.emplace_back("a.py:1 (in transformers/models/a.py:2)");
  };
  EXPECT_TRUE(found("checkpointing", "decoder-none", encoder)
                  .value()
                  .edit.change.starts_with("checkpoint("));
}

TEST(Detection, AWrapperHasNoLossFunctionToPatch) {
  const Plant wrapped = [](RankRecord& rank) {
    in_each("aten._log_softmax", [&](RecordedOperator& op) {
      rank.memory.texts[op.source] = "a.py:1 (in transformers/loss/loss_utils.py:2)";
    })(rank);
  };
  EXPECT_TRUE(found("compile_loss", "decoder-none", wrapped).value().edit.changes.empty());
}

TEST(Detection, SdpaNeedsASoftmaxOverTheKeysAndAFusedKernel) {
  for (const Plant& other :
       {in_each("aten._softmax",
                [](RecordedOperator& op) {
                  op.arguments = {{"dim", {-2}}};
                }),
        replacing("aten._softmax", "aten.exp"), replacing("aten.masked_fill", "aten.mul"),
        in_each("aten.bmm", [](RecordedOperator& op) { op.inputs[0].bytes *= 2; })})
    EXPECT_FALSE(found("sdpa", "decoder-none", other));
  for (const int capability : {70, 80}) {
    const Plant odd_heads = [&](RankRecord& rank) {
      rank.header.compute_capability = capability;
      in_each("aten.bmm", [](RecordedOperator& op) { op.inputs[0].shape[2] -= 2; })(rank);
    };
    EXPECT_EQ(found("sdpa", "decoder-autocast", odd_heads).has_value(), capability == 80);
  }
}

// Inductor raises GPUTooOldForTriton below compute capability 7.
TEST(Detection, NothingIsCompiledOnPascal) {
  for (const char* rule : {"compile", "compile_loss"})
    EXPECT_FALSE(
        found(rule, "decoder-none", [](RankRecord& rank) { rank.header.compute_capability = 60; }));
}

TEST(Detection, RemarksOnMemoryKnowFsdp1AndBatchNorm) {
  const auto remark = [](const char* rule, const char* name) {
    const Scenario scenario = stored_script(name);
    RankRecord rank = load_record(scenario.recorded->origin.file).ranks[0];
    for (std::string& text : rank.memory.texts)
      if (text.starts_with("fsdp.")) text = "aten.copy_";
    Report report = predict(scenario).report;
    report.fit = Fit::kDoesNotFit;
    report.memory_capacity = Bytes(1);
    return rule_named(rule).find(EditableStep(rank), report).value().edit;
  };
  EXPECT_EQ(remark("shard_model", "fsdp-none").change, "shard over more GPUs");
  EXPECT_NE(remark("shard_model", "ddp-shard_optimizer").change, "shard over more GPUs");
  EXPECT_EQ(remark("smaller_microbatch", "images-none").numerics, Numerics::kBatches);
}

TEST(Detection, PaddingGrowsBothSidesOfASquareTensor) {
  RankRecord padded = rewritten("pad_size", "decoder-none",
                                in_each("aten.gelu",
                                        [](RecordedOperator& op) {
                                          op.outputs[0].shape = {8001, 8001};
                                          op.outputs[0].bytes = 4.0 * 8001 * 8001;
                                        }))
                          .rank();
  in_each("aten.gelu", [](RecordedOperator& op) {
    EXPECT_NEAR(op.outputs[0].bytes, 4.0 * 8064 * 8064, 1);
  })(padded);
}

// DeepSeek's MLA has queries of 192 and values of 128. FlashAttention needs equal sizes.
TEST(Detection, FlashAttentionTakesNoOtherSizeOfValues) {
  RankHeader hopper;
  hopper.compute_capability = 90;
  const RecordedTensor query{.dtype = Dtype::kBf16, .shape = {1, 1, 8, 192}};
  hopper.torch = "2.10.0";
  EXPECT_EQ(attention_operator(hopper, 90, query, 128, false),
            "aten._scaled_dot_product_efficient_attention");
  hopper.torch = "2.13.0";
  EXPECT_EQ(attention_operator(hopper, 90, query, 128, false),
            "aten._scaled_dot_product_cudnn_attention");
}

TEST(Detection, CudnnTakesNoUnalignedHeads) {
  RankHeader hopper;
  hopper.compute_capability = 90;
  EXPECT_EQ(
      attention_operator(hopper, 90, {.dtype = Dtype::kBf16, .shape = {1, 1, 8, 62}}, 62, false),
      "aten._scaled_dot_product_flash_attention");
}

}  // namespace
}  // namespace stepcast::advice
