// Prints the same report as `stepcast predict SCENARIO`. This program needs only the core library
// (sim/stepcast.h), so tools/quickstart can run it before the full CLI is compiled.
#include <cstdio>
#include <exception>

#include "sim/base/document/screen.h"
#include "sim/base/error.h"
#include "sim/report/report_document.h"
#include "sim/stepcast.h"

int main(int argc, char** argv) {
  using namespace stepcast;
  try {
    if (argc != 2) throw Error(ErrorKind::kUsage, "usage: first_prediction SCENARIO");
    const Scenario scenario = load_scenario(argv[1], find_library());
    const Document answer = report_document(scenario, predict(scenario).report, Detail::kUsual);
    std::fputs(to_screen(answer).c_str(), stdout);
    return 0;
  } catch (const std::exception& error) {
    std::fprintf(stderr, "%s\n", error.what());
    return 1;
  }
}
