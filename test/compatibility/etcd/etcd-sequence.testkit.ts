/** Sends one random call sequence to Skein and etcd, and compares all responses. */
import { compareBytes } from '../../../src/platform/base/index.ts'
import type { RangeRequest, TxnRequest } from '../../../src/protocol/etcd/index.ts'
import { questionOf, type Pair } from './etcd-pair.testkit.ts'
import { AUTH_SETUP, type Sequence, type Step } from './etcd-steps.testkit.ts'
import { Watches } from './etcd-watches.testkit.ts'
import { placed, placedRevision } from '../../support/mvcc-operations.testkit.ts'

/** Leaves both servers empty. If it throws, they may have diverged and must not be reused. */
export async function compare(pair: Pair, { isAuthEnabled, steps }: Sequence): Promise<void> {
  const watches = new Watches(pair)
  try {
    if (isAuthEnabled) for (const question of AUTH_SETUP) await pair.same('root', question)
    for (const step of steps) await take(pair, watches, step)
    await watches.finish()
    await pair.empty()
  } finally {
    watches.close()
  }
}

async function take(it: Pair, watches: Watches, step: Step): Promise<void> {
  const who = it.isAuthEnabled ? step.who : 'nobody'
  if (it.isAuthEnabled && who !== 'root' && asksBackwards(step)) return
  switch (step.type) {
    case 'operation': {
      if (step.operation.type === 'compact') await watches.settle()
      await it.same(who, questionOf(placed(step.operation, { current: it.revision, compacted: it.compacted })))
      return
    }
    case 'question':
      await it.same(who, step.question)
      return
    case 'watch': {
      const revision = placedRevision(step.startRevision, { current: it.revision, compacted: it.compacted })
      // A watch that filters out all events gives no sign of when etcd checks for compaction, so start it at the
      // current revision.
      const isDeaf = step.filters.length === 2
      await watches.create(who, step, isDeaf ? 0 : revision === it.compacted ? revision + 1 : revision)
      return
    }
    case 'cancel':
      await watches.cancel(who, step.place)
      return
    default:
      step satisfies never
  }
}

/** Whether a step uses a reversed range. etcd-differences.ts says why that matters. */
function asksBackwards(step: Step): boolean {
  if (step.type === 'watch') return isBackwards(step)
  if (step.type !== 'operation') return false
  const { operation } = step
  if (operation.type === 'txn') return hasBackwards(operation.request)
  return (operation.type === 'range' || operation.type === 'deleteRange') && isBackwards(operation.request)
}

function hasBackwards({ compare: conditions, success, failure }: TxnRequest): boolean {
  return (
    conditions.some(isBackwards) ||
    [...success, ...failure].some((op) => {
      if (op.type === 'txn') return hasBackwards(op.txn)
      if (op.type === 'range') return isBackwards(op.range)
      return op.type === 'deleteRange' && isBackwards(op.deleteRange)
    })
  )
}

function isBackwards({ key, rangeEnd }: Pick<RangeRequest, 'key' | 'rangeEnd'>): boolean {
  const isOpen = rangeEnd.length === 1 && rangeEnd[0] === 0
  return rangeEnd.length > 0 && !isOpen && compareBytes(key, rangeEnd) >= 0
}
