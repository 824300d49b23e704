// A prediction's report, and the functions that print it.
#pragma once

#include "sim/predict/result/step_report.h"
#include "sim/report/report_text.h"
