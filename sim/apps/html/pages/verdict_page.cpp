#include "sim/apps/html/pages/verdict_page.h"

#include "sim/apps/html/pages/document_page.h"
#include "sim/apps/html/pages/run_chart.h"
#include "sim/apps/judge/verdict/assessment_report.h"

namespace stepcast {

std::string verdict_page(std::span<const Assessment> all, const std::vector<Note>& warnings) {
  Document document = verdict_document(all, Detail::kPage);
  document.input_warnings(warnings);
  return document_page(
      document,
      {{"steps", [&](Page& page) { add_run_chart(page, *all.front().run, all.front().history); }}});
}

}  // namespace stepcast
