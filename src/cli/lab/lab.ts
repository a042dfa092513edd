/** `skein lab`: simulation campaigns, chaos tests on real processes, and consistency checkers for histories. */
import { SCENARIOS } from '../../lab/index.ts'
import type { Subcommand } from '../command.ts'
import { EXIT } from '../exit.ts'
import { LAB_CHAOS_OPTIONS, labChaos } from './lab-chaos.ts'
import { withCheckerExitCodes, LAB_CHECK_OPTIONS, labCheck } from './lab-check.ts'
import { LAB_CONVERT_OPTIONS, labConvert } from './lab-convert.ts'
import { limitOptions } from './time-limit.ts'
import { labMerge } from './lab-merge.ts'
import { LAB_MUTANTS_OPTIONS, labMutants } from './lab-mutants.ts'
import { LAB_OUTAGE_OPTIONS, labOutage, OUTAGE_NAMES } from './lab-outage.ts'
import { LAB_REPLAY_OPTIONS, labReplay } from './lab-replay.ts'
import { LAB_RUN_OPTIONS, labRun } from './lab-run.ts'
import { labShow } from './lab-show.ts'
import { LAB_SHRINK_OPTIONS, labShrink, SHRINK_LIMIT_MS } from './lab-shrink.ts'
import { duration, flag, option } from '../options.ts'
import { guarded, type Output } from '../output.ts'
import { durationText } from '../duration.ts'
import { RUN_LIMIT_MS } from './lab-thread.ts'

const OF_FAILURES = option('DIR', 'directory for reproducers, one file per failure (default ./skein-failures)')

const LIMIT_OF_RUN = limitOptions(`time limit of the run (default ${durationText(RUN_LIMIT_MS)})`)

const COMMANDS: readonly Subcommand[] = [
  {
    name: 'run',
    summary: 'run a campaign of deterministic simulations with fault injection',
    usage: '[--scenario NAME] [--seeds N | --duration DURATION]',
    options: {
      ...LAB_RUN_OPTIONS,
      ...limitOptions('start no new run after this time (default: no limit)'),
      out: OF_FAILURES,
    },
    details: [
      'Runs the real server code in simulated time. Each seed determines the faults: crashes, partitions, slow and full disks, clock skew and more.',
      'Each failure is saved as a reproducer in --out, and printed with the command that replays it. Exits with 1 if a run failed. Ctrl-C stops the campaign and prints the results so far.',
    ],
    examples: ['run --seeds 50', 'run --scenario kv --seed 17 --seeds 1 --keep'],
    run: withCheckerExitCodes('run', labRun),
  },
  {
    name: 'replay',
    summary: 'replay a recorded run',
    usage: 'FILE [--anyway]',
    options: { ...LAB_REPLAY_OPTIONS, ...LIMIT_OF_RUN },
    details: [
      'The replay is exact if the same build recorded the run. Exits with 1 if it fails again and with 0 otherwise, as git bisect run expects.',
      'FILE is JSON, so you can edit or remove faults before replaying.',
    ],
    examples: ['replay skein-failures/kv-17.json'],
    run: withCheckerExitCodes('replay', labReplay),
  },
  {
    name: 'shrink',
    summary: 'minimise a failing run',
    usage: 'FILE [--duration DURATION]',
    options: {
      ...LAB_SHRINK_OPTIONS,
      ...LAB_REPLAY_OPTIONS,
      ...limitOptions(`time limit of the search (default ${durationText(SHRINK_LIMIT_MS)})`),
      out: option('FILE', 'output file; its HTML page is written beside it (default FILE.min.json)'),
    },
    details: [
      'Shortens the run and removes servers, faults and operations while it still fails. Ctrl-C stops the search and keeps the smallest run so far. The same command resumes from there.',
    ],
    examples: ['shrink skein-failures/kv-17.json --duration 10m'],
    run: withCheckerExitCodes('shrink', labShrink),
  },
  {
    name: 'show',
    summary: 'render a recorded run as an interactive HTML page',
    usage: 'FILE [--out FILE]',
    options: {
      ...LAB_REPLAY_OPTIONS,
      ...LIMIT_OF_RUN,
      out: option('FILE', 'output file (default: beside the recorded run)'),
      shiviz: flag('write a ShiViz log instead of an HTML page'),
      from: duration('with --shiviz: start at this simulated time (default: the start of the run)', { unitMs: 1 }),
      to: duration('with --shiviz: stop before this simulated time (default: the end of the run)', { unitMs: 1 }),
    },
    details: [
      'Replays the run and writes one self-contained file. It shows the messages between servers, the faults, the operations that expose the failure, and each server’s state over time.',
    ],
    examples: ['show skein-failures/kv-17.min.json --out kv-17.html'],
    run: withCheckerExitCodes('show', labShow),
  },
  {
    name: 'merge',
    summary: 'summarise a campaign that ran on several machines',
    usage: 'FILE…',
    options: { out: OF_FAILURES },
    details: [
      'Each FILE was written by skein lab run --results, or is a log that contains such lines. Exits with 1 if a run failed.',
    ],
    examples: ['merge first.jsonl second.jsonl'],
    run: withCheckerExitCodes('merge', labMerge),
  },
  {
    name: 'check',
    summary: 'check a recorded history against a consistency model',
    usage: 'FILE [--model MODEL]',
    options: LAB_CHECK_OPTIONS,
    details: [
      'Exits with 0 if the history is valid, 1 if it is not, 2 if the result is unknown, and 3 if the file or an option is invalid.',
      'Reads Jepsen and Knossos histories (EDN), Jepsen logs, and JSON objects with the same fields: process, type (invoke, ok, fail, info), f, key, value. docs/guides/history-checking.md shows how to record them.',
      'For transactions (append, rw-register), reports the anomalies and the weakest isolation level that they violate.',
    ],
    examples: ['check history.edn', 'check lock.jsonl --model lock'],
    run: withCheckerExitCodes('check', labCheck),
  },
  {
    name: 'convert',
    summary: 'convert a history to another checker’s format',
    usage: 'FILE --to FORMAT [--out FILE]',
    options: {
      ...LAB_CONVERT_OPTIONS,
      ...LAB_REPLAY_OPTIONS,
      ...LIMIT_OF_RUN,
      out: option('FILE', 'output file (default: standard output)'),
    },
    details: [
      'FILE is a history, as for skein lab check, or a recorded run, whose client history is used.',
      'The converted history has the same verdict. If the format cannot express an operation, the command fails and names the line.',
    ],
    examples: [
      'convert history.jsonl --to edn --out history.edn',
      'convert skein-failures/kv-17.json --to edn --key k1 --absent :none --weaker',
    ],
    run: withCheckerExitCodes('convert', labConvert),
  },
  {
    name: 'chaos',
    summary: 'kill, pause and partition real processes, and check the client history',
    usage: '[--target NAME] [--netns] [--duration DURATION]',
    options: LAB_CHAOS_OPTIONS,
    details: [
      'Starts Skein, etcd or a naive Redis lock on this machine. Exit codes are those of skein lab check, and 1 also if a server exits by itself or does not recover within a minute after the faults. Ctrl-C stops the run early and checks the history so far.',
      'By default the servers are on loopback, behind proxies. --netns needs Linux, root or user namespaces, iproute2, nftables, and netem or vde-wirefilter with vdeplug. It leaves this machine’s own network alone.',
    ],
    examples: ['chaos --target etcd --duration 5m', 'chaos --netns --servers 5'],
    run: withCheckerExitCodes('chaos', labChaos),
  },
  {
    name: 'mutants',
    summary: 'inject known bugs, and check that the simulator finds them',
    usage: '[--only NAME] [--seeds N] [--duration DURATION]',
    options: LAB_MUTANTS_OPTIONS,
    details: [
      'Builds each mutant in a copy of this checkout, and prints how many seeds the expected check needed to find it.',
      'Exits with 1 if a mutant survives.',
    ],
    examples: ['mutants --only stale'],
    run: withCheckerExitCodes('mutants', labMutants),
  },
  {
    name: 'outage',
    summary: 'simulate the fault pattern of a well-known outage',
    usage: 'NAME [--seed SEED]',
    options: { ...LAB_OUTAGE_OPTIONS, ...LIMIT_OF_RUN },
    details: [
      `NAME is one of ${OUTAGE_NAMES}.`,
      'Prints the incident, its source, which part is simulated, and the result. Only the fault pattern is reproduced, so a run does not show how Skein would have fared in the real incident.',
      'Exits with 1 if the run exposes a bug in Skein, such as a lost write.',
    ],
    examples: ['outage cloudflare-2020'],
    run: withCheckerExitCodes('outage', labOutage),
  },
  {
    name: 'list',
    summary: 'list the scenarios of skein lab run',
    usage: '',
    options: {},
    examples: ['list'],
    run: (_parsed, output) => labList(output),
  },
]

export const LAB_COMMANDS: readonly Subcommand[] = COMMANDS.map(withGuard)

/** Escapes terminal control sequences in all output, because the subcommands print untrusted file contents. */
function withGuard(subcommand: Subcommand): Subcommand {
  return { ...subcommand, run: (parsed, output) => subcommand.run(parsed, guarded(output)) }
}

function labList(output: Output): number {
  const width = Math.max(...SCENARIOS.map(({ name }) => name.length))
  for (const { name, summary } of SCENARIOS) {
    if (output.json) output.object({ name, summary })
    else output.print(`${name.padEnd(width)}  ${summary}`)
  }
  return EXIT.ok
}
