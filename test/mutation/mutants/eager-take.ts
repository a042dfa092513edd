/** Bugs in the take that follows a client's own push. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const DISPATCHER = 'src/client/queue/dispatch/dispatcher.ts'
const POLICY = 'src/client/queue/dispatch/eager-takes.ts'
const TESTS = 'src/client/queue/dispatch/eager-takes.long.test.ts'

export const EAGER_TAKE_MUTANTS: readonly Mutant[] = [
  {
    name: 'eager-take-not-awaited',
    bug: 'stop resolves while an eager take is in flight, so its job loses an attempt',
    edits: [{ file: DISPATCHER, text: '[this.#claiming, this.#claimingEagerly]', replacement: '[this.#claiming]' }],
    test: { file: TESTS, name: 'stop waits for the eager take, whose job loses no attempt' },
  },
  {
    name: 'eager-take-not-swept',
    bug: 'the job of an eager take with a lost response stays claimed',
    edits: [
      { file: DISPATCHER, text: '(error: unknown) => request.giveUp(error))', replacement: '() => request.giveUp())' },
    ],
    test: { file: TESTS, name: 'the job of an eager take with a lost response is requeued' },
  },
  {
    name: 'eager-take-leaves-poll',
    bug: 'a long poll outlives its last waiter, and swallows a wake-up',
    edits: [{ file: DISPATCHER, text: 'if (this.#waiters.size === 0) this.#sleep?.abort()', replacement: '' }],
    test: { file: TESTS, name: 'a client whose last slot took eagerly swallows no wake-up' },
  },
  {
    name: 'eager-take-of-single-attempt',
    bug: 'a job with one attempt is taken eagerly',
    edits: [{ file: POLICY, text: 'options.attempts === 1', replacement: 'options.attempts === 0' }],
    test: { file: TESTS, name: 'a job with one attempt is not taken eagerly' },
  },
  {
    name: 'eager-take-by-stale-settings',
    bug: 'a sleeping worker takes eagerly after the default has become one attempt',
    edits: [{ file: DISPATCHER, text: '.if(this.#servers.hasSameSettings())', replacement: '' }],
    test: { file: TESTS, name: 'a job with one attempt is not taken eagerly' },
  },
  {
    name: 'eager-take-keeps-all-work',
    bug: 'a producer whose handlers compute runs all of its jobs itself',
    edits: [{ file: POLICY, text: 'if (pacer.hasComputedRecently()) return false', replacement: 'void pacer' }],
    test: { file: TESTS, name: 'one producer’s jobs spread if handlers compute' },
  },
]
