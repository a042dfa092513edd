/** Pushes, takes and completes the jobs of a queue with flow control, as log commands. */
import assert from 'node:assert/strict'
import { deleteOp, putOp } from '../../../../test/support/mvcc-requests.ts'
import { text, utf8, type Result } from '../../../platform/base/index.ts'
import { TXN_RESPONSE, PACKED_ACTION, type RequestOp, type TakeResponse } from '../../../protocol/etcd/index.ts'
import type { FlowSettings } from '../../../protocol/wire/index.ts'
import type { ApplyResponse, MvccOperation } from '../apply.ts'

type Apply = (operation: MvccOperation) => Result<ApplyResponse>

const queue = utf8('q')
export const CONTROL: RequestOp = {
  type: 'packed',
  packed: { queue, action: PACKED_ACTION.control, batch: '', ids: [] },
}
export const settingsOp = (flow: FlowSettings): RequestOp => putOp('q/settings', JSON.stringify({ flow }))
export const completeOps = (id: string): RequestOp[] =>
  ['jobs', 'claims', 'about'].map((one) => deleteOp(`q/${one}/${id}`))

/** The job's value is its id, padded to `sizeBytes`. */
export function pushOps(id: string, group: string | undefined, sizeBytes = 0): RequestOp[] {
  const about = { attempts: 9, backoffMs: 0, backoffFactor: 1, writes: 1, group }
  return [putOp(`q/jobs/${id}`, id.padEnd(sizeBytes)), putOp(`q/about/${id}`, JSON.stringify(about))]
}

export type Driver = {
  readonly clock: { timeMs: number }
  readonly run: (success: readonly RequestOp[], withFlowControl?: boolean) => Result<ApplyResponse>
  readonly takeOp: (most: number) => RequestOp
  readonly take: (most: number, withFlowControl?: boolean) => TakeResponse & { readonly ids: string[] }
}

export function driverOf(apply: Apply): Driver {
  apply({ type: 'leaseGrant', request: { id: 1n, ttl: 60n } })
  const clock = { timeMs: 1_000 }
  const run = (success: readonly RequestOp[], withFlowControl = true): Result<ApplyResponse> =>
    apply({ type: 'do', request: { compare: [], success, failure: [] }, ...clock, withBatches: true, withFlowControl })
  const takeOp = (most: number): RequestOp => ({
    type: 'take',
    take: { queue, lease: 1n, mark: 'm', most, spare: 0, ttl: 0 },
  })
  const take = (most: number, withFlowControl = true): TakeResponse & { readonly ids: string[] } => {
    const result = run([takeOp(most)], withFlowControl)
    const response = result.ok ? TXN_RESPONSE.decode(result.value.body) : result
    const [op] = response.ok ? response.value.responses : []
    assert.ok(op?.type === 'take')
    return { ...op.take, ids: op.take.jobs.map(({ job }) => text(job?.value ?? assert.fail()).trimEnd()) }
  }
  return { clock, run, takeOp, take }
}
