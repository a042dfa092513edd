/** Mutants in the order of delayed and ready jobs. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const QUEUE = 'src/storage/mvcc/queue'
const test = {
  file: `${QUEUE}/due-order.test.ts`,
  name: 'a due job joins the back of its priority, whether it or its neighbours are packed',
}

const mutant = (name: string, bug: string, [file, text, replacement]: readonly [string, string, string]): Mutant => ({
  name: `due-${name}`,
  bug,
  edits: [{ file: `${QUEUE}/${file}`, text, replacement }],
  test,
})

export const DUE_ORDER_MUTANTS: readonly Mutant[] = [
  mutant('segment-overtakes-keys', 'a due segment overtakes the ready jobs that have keys', [
    'segments.ts',
    'this.#due?.peek(before)',
    'this.#due?.peek()',
  ]),
  mutant('segment-waits-for-keys', 'a due segment waits even for jobs of a lower priority', [
    'delayed-segments.ts',
    'this.#sub), before) > 0)',
    'this.#sub), before) !== 0)',
  ]),
  mutant(
    'segment-overtakes-own-push',
    'a due segment overtakes a job with keys that the take’s transaction has pushed',
    ['delayed-segments.ts', 'this.#sub = context.write.next.sub', 'this.#sub = 0'],
  ),
  mutant('segment-overtakes-blocked', 'a due segment overtakes a segment that the take’s transaction has pushed', [
    'segments.ts',
    'this.#isBlocked ? undefined : this.#due',
    'this.#due',
  ]),
  mutant('segment-keeps-place-of-push', 'a promoted segment has the place of its push', [
    'kind-index.ts',
    'revision > createRevision && revision <= modRevision',
    'revision > createRevision && revision < modRevision',
  ]),
  mutant('rewritten-segment-moves', 'a promoted segment has the place of its push once it is rewritten', [
    'kind-index.ts',
    'revision > createRevision && revision <= modRevision',
    'revision > createRevision && revision === modRevision',
  ]),
  mutant('cancel-forgets-promotion', 'cancelling a job drops the place of its promoted segment', [
    'segments.ts',
    '?.seesKinds === true ? segment : unpromoted',
    '?.seesKinds === false ? segment : unpromoted',
  ]),
  mutant('segments-promoted-by-name', 'segments that one take promotes run in the order of their pushes', [
    'delayed-segments.ts',
    'readyRevision, readySub })',
    'readyRevision, readySub: 0 * readySub })',
  ]),
  mutant('unread-segments-stay-delayed', 'later pushes overtake the due segments that a take has not opened', [
    'delayed-segments.ts',
    'Math.max(0, MAX_TAKEN - this.#opened.length)',
    'Math.min(0, MAX_TAKEN - this.#opened.length)',
  ]),
  mutant('segments-read-in-reverse', 'a take reads the latest due segment first', [
    'delayed-segments.ts',
    'this.#unread.shift()',
    'this.#unread.pop()',
  ]),
  mutant('keys-overtake-promoted', 'a job with keys overtakes a segment that the same take has promoted', [
    'dequeue.ts',
    'isFull ||= segments.isBlockedBefore(order)',
    'isFull ||= segments.isBlockedBefore(EMPTY)',
  ]),
  mutant('backlog-hides-urgent-job', 'among many due segments, a due job with a priority is not promoted', [
    'due-jobs.ts',
    'dueLanes(queue, timeMs, 1).length === 0',
    'dueLanes(queue, timeMs, 1).length >= 0',
  ]),
  mutant('push-due-at-once-waits', 'a push whose time has come waits for a take, and later pushes overtake it', [
    'segments.ts',
    "const isDue = kind.type === 'delayed' &&",
    "const isDue = kind.type === 'delayed' && clusterMs < 0 &&",
  ]),
  mutant('segment-read-from-its-place-of-push', 'a reader compares a promoted segment by its name’s sub revision', [
    'segments.ts',
    'open.revision, open.sub), before)',
    'open.revision), before)',
  ]),
]
