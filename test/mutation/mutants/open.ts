/** Mutants of `Skein.open`. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

export const OPEN_MUTANTS: readonly Mutant[] = [
  {
    name: 'open-script-spoils-restore',
    bug: 'a process without `awaitRestore` writes before the restore',
    edits: [
      {
        file: 'src/server/embedded/open/links.ts',
        text: 'report.awaitsRestore || options.awaitRestore',
        replacement: 'options.awaitRestore',
      },
    ],
    test: {
      file: 'test/integration/open/life-cycle.long.test.ts',
      name: 'workers and the requests of all processes wait for a restore',
    },
  },
  {
    name: 'open-repeats-hooks',
    bug: 'each bundle runs the hooks again',
    edits: [
      {
        file: 'src/server/embedded/open/hooks.ts',
        text: 'predecessor?.source === hook.source',
        replacement: 'predecessor === hook',
      },
    ],
    test: {
      file: 'test/integration/open/life-cycle.long.test.ts',
      name: 'an edit replaces hooks and workers, and a second bundle repeats none',
    },
  },
  {
    name: 'open-script-takes-over',
    bug: 'a script takes over before a started process',
    edits: [
      {
        file: 'src/server/embedded/open/find-server.ts',
        text: 'STANDBY_LEAD_MS = 3_000',
        replacement: 'STANDBY_LEAD_MS = 0',
      },
    ],
    test: {
      file: 'test/integration/open/handover.long.test.ts',
      name: 'a process that has started takes over before a busy script',
    },
  },
  {
    name: 'open-keeps-stale-sockets',
    bug: 'no process can take over after a crash',
    edits: [
      {
        file: 'src/platform/world/node/shared-directory.ts',
        text: "['clients', 'status', GUEST] as const",
        replacement: "['clients', GUEST] as const",
      },
    ],
    test: {
      file: 'test/integration/open/handover.long.test.ts',
      name: 'a process that has started takes over before a busy script',
    },
  },
  {
    name: 'open-keeps-claims',
    bug: 'unfinished jobs wait for their lease after a stop',
    edits: [
      { file: 'src/server/embedded/open/shutdown.ts', text: 'activities.drain(0)', replacement: 'Promise.resolve()' },
    ],
    test: {
      file: 'test/integration/open/shutdown.long.test.ts',
      name: 'at the end of the grace period, a job is requeued and a hook is abandoned',
    },
  },
  {
    name: 'open-ignores-requests',
    bug: 'the store stops under an HTTP request',
    edits: [
      {
        file: 'src/platform/world/node/http-requests.ts',
        text: 'this.#earlier.has(exchange) ||',
        replacement: 'this.#earlier.has(exchange) &&',
      },
    ],
    test: {
      file: 'test/integration/open/shutdown.long.test.ts',
      name: 'an HTTP request keeps the store without a hook, and a job keeps its watch',
    },
  },
  {
    name: 'open-exits-first',
    bug: 'a framework exits under a running job',
    edits: [
      { file: 'src/platform/world/node/stop-signals.ts', text: 'process.prependListener(', replacement: 'process.on(' },
    ],
    test: {
      file: 'test/integration/open/shutdown.long.test.ts',
      name: 'a job finishes beside a signal handler that exits at once',
    },
  },
]
