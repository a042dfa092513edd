/** How pushes are divided into transactions. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MAX_PACKED_JOB_BYTES, MAX_RECORDS, MAX_SEGMENT_BYTES } from '../../../protocol/wire/index.ts'
import { planPushes, type Form, type Push } from './push-plan.ts'

const sized = (sizeBytes: number): Push => ({ value: new Uint8Array(sizeBytes), options: {} })
const KINDS = {
  plain: sized(1),
  retried: { ...sized(1), options: { attempts: 3 } },
  named: { ...sized(1), options: { id: 'a' } },
  largest: sized(MAX_PACKED_JOB_BYTES),
  large: sized(MAX_PACKED_JOB_BYTES + 1),
  huge: sized(MAX_SEGMENT_BYTES + 1),
}
const FORMS = {
  narrow: { enqueues: false, packs: false },
  unpacked: { enqueues: true, packs: false },
  packed: { enqueues: true, packs: true },
} as const satisfies Record<string, Form>

/** Plans `2 plain, 1 named`, and describes it as `segment 2 + keys 1`, with `|` between transactions. */
function planned(jobs: string, form: Form, isAtomic: boolean): string {
  const pushes = jobs.split(', ').flatMap((run) => {
    const [count, kind] = run.split(' ') as [string, keyof typeof KINDS]
    return Array.from({ length: Number(count) }, () => ({ ...KINDS[kind] }))
  })
  const transactions = planPushes(pushes, form, isAtomic)
  const sent = transactions.flat().flatMap((step) => step.pushes)
  assert.ok(sent.length === pushes.length && sent.every((push, i) => push === pushes[i]), 'each job once, in order')
  return transactions.map((steps) => steps.map((step) => `${step.type} ${step.pushes.length}`).join(' + ')).join(' | ')
}

const FULL = MAX_SEGMENT_BYTES / MAX_PACKED_JOB_BYTES

const CASES: readonly (readonly [form: keyof typeof FORMS, jobs: string, atomic: string, separate: string])[] = [
  ['narrow', '2 plain, 1 retried', 'keys 3', 'keys 3'],
  ['narrow', '1 plain, 2 named, 1 plain', 'keys 4', 'keys 1 | keys 1 | keys 1 | keys 1'],
  ['narrow', '65 plain', 'keys 64 | keys 1', 'keys 64 | keys 1'],
  ['packed', '2 plain, 2 retried, 1 largest', 'segment 5', 'segment 5'],
  ['packed', '1 plain, 2 large', 'segment 1 + keys 2', 'segment 1 | keys 1 | keys 1'],
  ['packed', '1 plain, 1 huge, 1 plain', 'segment 1 | keys 1 | segment 1', 'segment 1 | keys 1 | segment 1'],
  ['packed', `${MAX_RECORDS + 1} plain`, `segment ${MAX_RECORDS} | segment 1`, `segment ${MAX_RECORDS} | segment 1`],
  ['packed', `${FULL + 1} largest`, `segment ${FULL} | segment 1`, `segment ${FULL} | segment 1`],
  // One job with keys of its own lowers the limit of its whole transaction.
  [
    'packed',
    '1 plain, 1 named, 70 plain',
    'segment 1 + keys 1 + segment 62 | segment 8',
    'segment 1 | keys 1 | segment 70',
  ],
  ['packed', '70 plain, 1 named', 'segment 70 | keys 1', 'segment 70 | keys 1'],
  // The servers may give each job of such a segment its own keys.
  ['unpacked', '65 plain', 'segment 64 | segment 1', 'segment 64 | segment 1'],
]

test('pushes keep their order, and share a transaction as far as the servers and their options allow', () => {
  for (const [form, jobs, atomic, separate] of CASES)
    assert.deepEqual(
      [planned(jobs, FORMS[form], true), planned(jobs, FORMS[form], false)],
      [atomic, separate],
      `${form}: ${jobs}`,
    )
  assert.deepEqual(planPushes([], FORMS.packed, true), [])
})
