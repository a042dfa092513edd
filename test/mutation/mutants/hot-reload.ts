/** Mutants of hot reloads, and of `server.setUp`. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const ACTIVITIES = 'src/server/embedded/hot-reload/activities.ts'
const file = 'test/integration/hot-reload.long.test.ts'

export const HOT_RELOAD_MUTANTS: readonly Mutant[] = [
  {
    name: 'reload-keeps-removed-worker',
    bug: 'a worker that an edit has removed keeps running',
    edits: [{ file: ACTIVITIES, text: '      stopActivities()\n', replacement: '' }],
    test: { file, name: 'a reload replaces workers, and stops removed ones' },
  },
  {
    name: 'overtaken-evaluation-works',
    bug: 'old code starts its worker after the reload',
    edits: [{ file: ACTIVITIES, text: 'if (retired.signal.aborted) this', replacement: 'if (added.isStopped) this' }],
    test: { file, name: 'of concurrent evaluations the last one works, also if an earlier one is slower' },
  },
  {
    name: 'set-up-is-not-repeated',
    bug: 'an interrupted set-up counts as done',
    edits: [
      {
        file: 'src/server/embedded/ready.ts',
        text: '(await attempt(wait))',
        replacement: '(await attempt(wait).then(() => true))',
      },
    ],
    test: { file, name: 'a set-up outlasts an outage, but not a mistake or its timeout' },
  },
]
