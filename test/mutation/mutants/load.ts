/** Mutants in measuring load and in rebalancing by it. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const PLANNER = 'src/cluster/placement/load-planner.ts'
const STEPS = 'src/cluster/placement/load-steps.ts'
const METER = 'src/cluster/spaces/load/load-meter.ts'
const file = 'src/cluster/placement/load-planner.long.test.ts'

export const LOAD_MUTANTS: readonly Mutant[] = [
  {
    name: 'load-move-not-booked',
    bug: 'a move by load is not booked, so several servers choose the same target',
    edits: [
      {
        file: PLANNER,
        text: '  load + (booked.get(server) ?? 0)',
        replacement: '  load + 0 * booked.size * Number(server)',
      },
    ],
    test: { file, name: 'a booked move counts on its target before the reports show it' },
  },
  {
    name: 'missing-report-is-no-load',
    bug: 'a server without a report counts as idle',
    edits: [
      {
        file: PLANNER,
        text: '    plan: (input, limit) => plan(state, input, limit),',
        replacement:
          '    plan(input, limit) {\n      const idle = { busyShare: 0, waitMs: 0, load: 0, isMachineFull: false, relayLoad: 0, otherLoad: 0, replicas: [] }\n      return plan(state, { ...input, reportOf: (server) => input.reportOf(server) ?? idle }, limit)\n    },',
      },
    ],
    test: { file, name: 'a server without a report takes no load, and with many of them nothing moves' },
  },
  {
    name: 'load-move-helps-nobody',
    bug: 'a replica moves although its target will be as overloaded as its source was',
    edits: [
      {
        file: STEPS,
        text: 'target + TARGET_FACTOR * weight < source - MARGIN',
        replacement: 'target < source - MARGIN',
      },
    ],
    test: { file, name: 'a replica does not move if it would only move the overload' },
  },
  {
    name: 'count-undoes-load',
    bug: 'balancing by count moves busy replicas to busy servers',
    edits: [{ file: PLANNER, text: 'const CALM_LOAD = 0.4', replacement: 'const CALM_LOAD = 40' }],
    test: { file, name: 'balancing by count moves load only to servers that stay calm, and none that is unknown' },
  },
  {
    name: 'split-without-waiting',
    bug: 'a shard is split although no request waits',
    edits: [{ file: STEPS, text: 'report.waitMs <= WAITING_MS', replacement: 'report.waitMs < -WAITING_MS' }],
    test: { file, name: 'a shard is split only while requests wait, its load divides, and a server could take a part' },
  },
  {
    name: 'reads-are-no-load',
    bug: 'reads do not count towards the weight of a replica',
    edits: [{ file: METER, text: 'read: 0.75,', replacement: 'read: 0,' }],
    test: {
      file: 'src/lab/scenarios/offered-load.long.test.ts',
      name: 'the load of reads is attributed to the shard that serves them',
    },
  },
  {
    name: 'load-move-from-idle-server',
    bug: 'the planner relieves servers that are not overloaded',
    edits: [
      { file: PLANNER, text: 'report.waitMs > WAITING_MS ? OVERLOADED : threshold', replacement: 'OVERLOADED / 50' },
      { file: STEPS, text: 'const MARGIN = 0.1', replacement: 'const MARGIN = -0.3' },
    ],
    test: {
      file,
      name: 'a server that is not overloaded is not relieved',
    },
  },
  {
    name: 'load-steps-undamped',
    bug: 'the planner passes a small excess of load from server to server without end',
    edits: [{ file: PLANNER, text: 'const DAMPING = 0.02', replacement: 'const DAMPING = 0' }],
    test: {
      file: 'src/cluster/placement/load-planner.long.test.ts',
      name: 'steps that never relieve a server come to an end, and resume if its requests wait or the load changes',
    },
  },
]
