#include "tests/emulation/gpu/host_call.h"

#include <cstdio>
#include <string>

namespace stepcast::emulation {
namespace {

thread_local std::optional<Fault> thread_fault;
thread_local std::string thread_fault_text;

}  // namespace

void report(const Fault& fault) {
  const std::string text = std::string("strict GPU: ") + fault.what();
  if (text != thread_fault_text) std::fprintf(stderr, "%s\n", text.c_str());
  thread_fault = fault;
  thread_fault_text = text;
}

const std::optional<Fault>& last_fault() { return thread_fault; }

const char* last_fault_text() { return thread_fault_text.c_str(); }

}  // namespace stepcast::emulation
