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
        text: '=> name === hook.name',
        replacement: '=> name === hook.label',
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
  {
    name: 'open-restarts-retired-server',
    bug: 'a removed or stopped server starts again',
    edits: [
      {
        file: 'src/server/embedded/open/state.ts',
        text: "      return to({ ...state, link: { type: 'closed', error } })",
        replacement: '      return to(state)',
      },
    ],
    test: {
      file: 'src/server/embedded/open/state.test.ts',
      name: 'after any history, a stop completes and leaves nothing open',
    },
  },
  {
    name: 'open-guest-fails-start',
    bug: "a guest's refusal fails a later start",
    edits: [
      {
        file: 'src/server/embedded/open/state.ts',
        text: 'link.isGuest && isStandby(state)',
        replacement: 'link.isGuest && hasBegunToStop(state)',
      },
    ],
    test: { file: 'src/server/embedded/open/state.test.ts', name: 'what a guest is refused does not fail a start' },
  },
  {
    name: 'open-started-process-yields',
    bug: 'a started process gives up its server',
    edits: [
      {
        file: 'src/server/embedded/open/state.ts',
        text: "phase.type !== 'guest' || link.type !== 'linked'",
        replacement: "phase.type === 'stopped' || link.type !== 'linked'",
      },
    ],
    test: {
      file: 'src/server/embedded/open/state.test.ts',
      name: 'after any history, a stop completes and leaves nothing open',
    },
  },
  {
    name: 'open-guest-drops-clients',
    bug: 'a guest exits under a connected client',
    edits: [
      {
        file: 'src/server/embedded/open/opened-directory.ts',
        text: '> 0 || hasClients',
        replacement: '> 0 && hasClients',
      },
    ],
    test: { file: 'test/integration/open/guests.long.test.ts', name: 'a connected client holds the process' },
  },
  {
    name: 'open-exit-returns-in-job',
    bug: 'a job runs on past its exit',
    edits: [
      {
        file: 'src/platform/world/node/deferred-exit.ts',
        text: "callee.type === 'shutdown'",
        replacement: "callee.type !== 'request'",
      },
    ],
    test: { file: 'test/integration/open/shutdown.long.test.ts', name: 'no statement runs after an exit in a job' },
  },
  {
    name: 'open-stream-ends-quietly',
    bug: 'a request takes the end of its stream for its condition',
    edits: [
      {
        file: 'src/server/embedded/open/open.ts',
        text: 'if (stopping.aborted || ',
        replacement: 'if (stopping.aborted && isInRequest) return;\nif (stopping.aborted || ',
      },
    ],
    test: {
      file: 'test/integration/open/shutdown.long.test.ts',
      name: 'a stream that the stop ends throws in a request or a loop, and ends quietly in an event stream',
    },
  },
  {
    name: 'open-stops-under-handler',
    bug: "the store stops under the application's own signal handler",
    edits: [
      {
        file: 'src/platform/world/node/stop-signals.ts',
        text: 'hasOtherHandler: shutdown.ending === undefined',
        replacement: 'hasOtherHandler: false',
      },
    ],
    test: { file: 'test/integration/open/shutdown.long.test.ts', name: 'the store lives until a signal handler exits' },
  },
  {
    name: 'open-own-signal-hurries',
    bug: 'a framework that raises the signal again aborts the jobs',
    edits: [
      {
        file: 'src/platform/world/node/stop-signals.ts',
        text: 'shutdown.ownSignals++',
        replacement: 'shutdown.ownSignals--',
      },
    ],
    test: {
      file: 'test/integration/open/shutdown.long.test.ts',
      name: 'a SIGINT that the process sends to itself does not hurry',
    },
  },
  {
    name: 'open-helper-stops-store',
    bug: "a helper's stop ends the application's store",
    edits: [
      {
        file: 'src/server/embedded/open/open.ts',
        text: "role.type === 'owner' || directory",
        replacement: "role.type === 'owner' || !directory",
      },
    ],
    test: {
      file: 'test/integration/open/handles.long.test.ts',
      name: 'stop releases a handle that has not started, and ends only what is its own',
    },
  },
  {
    name: 'open-ignores-heartbeat',
    bug: 'two servers run on one FUSE volume',
    edits: [
      {
        file: 'src/platform/world/node/lock-heartbeat.ts',
        text: '    if (current !== first) return true\n',
        replacement: '',
      },
    ],
    test: {
      file: 'test/integration/open/places.long.test.ts',
      name: 'on a file system that is not known to be local, a server on another mount is excluded until it has died',
    },
  },
  {
    name: 'open-trusts-container-layer',
    bug: "a store in a container's layer gets no warning",
    edits: [
      {
        file: 'src/platform/world/node/file-systems.ts',
        text: 'name === undefined || variables',
        replacement: 'name !== undefined && variables',
      },
    ],
    test: {
      file: 'test/integration/open/places.long.test.ts',
      name: 'a production store that a deploy would erase is neither created nor opened',
    },
  },
  {
    name: 'open-schema-mark-is-private',
    bug: "a second copy's schema loses its safeguards",
    edits: [
      { file: 'src/client/base/codec.ts', text: "Symbol.for('skein.validate')", replacement: "Symbol('validate')" },
    ],
    test: {
      file: 'test/integration/two-copies.long.test.ts',
      name: 'the main calls of a client take the objects of a second copy',
    },
  },
]
