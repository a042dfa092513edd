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
import { LAB_SHRINK_OPTIONS, labShrink } from './lab-shrink.ts'
import { flag, option } from '../options.ts'
import { guarded, type Output } from '../output.ts'

const OF_FAILURES = option('DIR', 'directory for failures, each in a file of its own (default ./skein-failures)')

const LIMIT_OF_RUN = limitOptions('end a run that takes more than so many minutes (default 15)')

const COMMANDS: readonly Subcommand[] = [
  {
    name: 'run',
    summary: 'run clusters in the simulator, with faults that are drawn from seeds',
    usage: '[--scenario NAME] [--seeds N | --minutes M]',
    options: { ...LAB_RUN_OPTIONS, ...limitOptions('begin no new run after so many minutes'), out: OF_FAILURES },
    details: [
      'Runs the code of the real servers in simulated time. The faults are crashes, partitions, slow and full disks, wrong clocks and more.',
      'Each failure is saved as a file in --out, and printed with the command that repeats it. Exits with 1 if a run failed. Ctrl-C ends the campaign, and prints the results so far.',
    ],
    examples: ['run --seeds 50', 'run --scenario kv --seed 17 --seeds 1 --keep'],
    run: withCheckerExitCodes('run', labRun),
  },
  {
    name: 'replay',
    summary: 'repeat a recorded run',
    usage: 'FILE [--anyway]',
    options: { ...LAB_REPLAY_OPTIONS, ...LIMIT_OF_RUN },
    details: [
      'Repeats the run exactly if the same build recorded it. Exits with 1 if the run fails again and with 0 if it does not, as git bisect run expects.',
      'FILE is JSON, so you can change or remove faults before you repeat the run.',
    ],
    examples: ['replay skein-failures/kv-17.json'],
    run: withCheckerExitCodes('replay', labReplay),
  },
  {
    name: 'shrink',
    summary: 'find a smaller run that fails in the same way as a recorded one',
    usage: 'FILE [--minutes M]',
    options: {
      ...LAB_SHRINK_OPTIONS,
      ...LAB_REPLAY_OPTIONS,
      ...limitOptions('search for at most so many minutes (default 5)'),
      out: option('FILE', 'file for the smaller run (default FILE.min.json); its page is written beside it'),
    },
    details: [
      'Makes the run shorter, and leaves out servers, faults and operations, as long as it still fails. Ctrl-C ends the search, and keeps the smallest run so far. The same command goes on from there.',
    ],
    examples: ['shrink skein-failures/kv-17.json --minutes 10'],
    run: withCheckerExitCodes('shrink', labShrink),
  },
  {
    name: 'show',
    summary: 'make a web page that shows a recorded run step by step',
    usage: 'FILE [--out FILE]',
    options: {
      ...LAB_REPLAY_OPTIONS,
      ...LIMIT_OF_RUN,
      out: option('FILE', 'file for the page (default: beside the recorded run)'),
      shiviz: flag('write a log for ShiViz instead of a page'),
      from: option('MS', 'with --shiviz: leave out what happened before this simulated time'),
      to: option('MS', 'with --shiviz: leave out what happened from this simulated time on'),
    },
    details: [
      'Repeats the run, and writes one file that a browser shows without a network. It has the messages between the servers, the faults, the operations that show the problem, and the state of each server at every moment.',
    ],
    examples: ['show skein-failures/kv-17.min.json --out kv-17.html'],
    run: withCheckerExitCodes('show', labShow),
  },
  {
    name: 'merge',
    summary: 'summarise one campaign that ran on several machines',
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
    summary: 'check whether a correct system could have produced a recorded history',
    usage: 'FILE [--model MODEL]',
    options: LAB_CHECK_OPTIONS,
    details: [
      'Exits with 0 if a correct system could have given these answers, with 1 if not, with 2 if that could not be decided, and with 3 if the file or an option is wrong.',
      'Reads histories of Jepsen and Knossos (EDN), Jepsen logs, and JSON objects with the same fields: process, type (invoke, ok, fail, info), f, key, value. docs/guides/history-checking.md shows how to record them.',
      'For transactions (append, rw-register), it names the anomalies and the weakest isolation level that they rule out.',
    ],
    examples: ['check history.edn', 'check lock.jsonl --model lock'],
    run: withCheckerExitCodes('check', labCheck),
  },
  {
    name: 'convert',
    summary: 'convert a history to the format of another checker',
    usage: 'FILE --to FORMAT [--out FILE]',
    options: {
      ...LAB_CONVERT_OPTIONS,
      ...LAB_REPLAY_OPTIONS,
      ...LIMIT_OF_RUN,
      out: option('FILE', 'file for the new history (default: standard output)'),
    },
    details: [
      'FILE is a history as for skein lab check, or a recorded run, of which it takes what the clients saw.',
      'The new history gets the same verdict. If the new format cannot express an operation, the command fails and names the line.',
    ],
    examples: [
      'convert history.jsonl --to edn --out history.edn',
      'convert skein-failures/kv-17.json --to edn --key k1 --absent :none --weaker',
    ],
    run: withCheckerExitCodes('convert', labConvert),
  },
  {
    name: 'chaos',
    summary: 'kill, pause and cut off real processes, and check what their clients saw',
    usage: '[--target NAME] [--minutes M]',
    options: {
      ...LAB_CHAOS_OPTIONS,
      seed: option('S', 'seed that decides which faults come when (default 1)'),
      ...limitOptions('length of the run in minutes (default 1)'),
      out: option('DIR', 'directory for history.jsonl and report.html (default ./skein-chaos)'),
    },
    details: [
      'Starts Skein, etcd or a naive lock on Redis on this machine. Has the exit codes of skein lab check. Ctrl-C ends the run early, and checks what was recorded so far.',
    ],
    examples: ['chaos --target etcd --minutes 5'],
    run: withCheckerExitCodes('chaos', labChaos),
  },
  {
    name: 'mutants',
    summary: 'put known mistakes into the code, and see whether the simulator finds them',
    usage: '[--only NAME] [--seeds N]',
    options: LAB_MUTANTS_OPTIONS,
    details: [
      'Builds each mistake into a copy of this checkout. Prints how many seeds it took until the right check found the mistake.',
      'Exits with 1 if a mistake was not found.',
    ],
    examples: ['mutants --only stale'],
    run: withCheckerExitCodes('mutants', labMutants),
  },
  {
    name: 'outage',
    summary: 'play a famous outage, and see what clients of Skein notice of it',
    usage: 'NAME [--seed S]',
    options: { ...LAB_OUTAGE_OPTIONS, ...LIMIT_OF_RUN },
    details: [
      `NAME is one of ${OUTAGE_NAMES}.`,
      'Prints what happened, with its source, which part of it is played, and what the run shows. The pattern is that of the outage, but the system is another one. So a run does not say how Skein would have done there.',
      'Exits with 1 if the run shows a mistake of Skein, such as a lost write.',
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
  for (const { name, summary } of SCENARIOS) {
    if (output.json) output.object({ name, summary })
    else output.print(`${name.padEnd(10)}${summary}`)
  }
  return EXIT.ok
}
