/**
 * Evaluates the conditions of a transaction. A condition on a range holds if it holds for all its keys. For a key that
 * does not exist, version, revisions and lease count as 0, and a condition on its value never holds. Source: etcd 3.4
 * `applyCompare`, `etcdserver/apply.go`.
 */
import { compareBytes, EMPTY } from '../../platform/base/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET, type Compare, type KeyValue } from '../../protocol/etcd/index.ts'

const ABSENT: KeyValue = { key: EMPTY, createRevision: 0, modRevision: 0, version: 0, value: EMPTY, lease: 0n }

/** Whether a transaction's compare holds if no key exists in its range. */
export function holdsForEmptyRange(compare: Compare): boolean {
  return compare.target !== COMPARE_TARGET.value && holds(compare, ABSENT)
}

/** Whether a transaction's compare holds for one key-value pair. */
export function holds(compare: Compare, kv: KeyValue): boolean {
  const order = orderOf(compare, kv)
  switch (compare.result) {
    case COMPARE_RESULT.equal:
      return order === 0
    case COMPARE_RESULT.greater:
      return order > 0
    case COMPARE_RESULT.less:
      return order < 0
    case COMPARE_RESULT.notEqual:
      return order !== 0
    default:
      return true
  }
}

/**
 * Orders a key-value pair against a compare's operand. An operand of another type than the target counts as zero, as in
 * etcd.
 */
function orderOf(compare: Compare, kv: KeyValue): number {
  const { target, operand } = compare
  switch (target) {
    case COMPARE_TARGET.version:
      return kv.version - (operand?.type === 'version' ? operand.revision : 0)
    case COMPARE_TARGET.create:
      return kv.createRevision - (operand?.type === 'create' ? operand.revision : 0)
    case COMPARE_TARGET.mod:
      return kv.modRevision - (operand?.type === 'mod' ? operand.revision : 0)
    case COMPARE_TARGET.value:
      return compareBytes(kv.value, operand?.type === 'value' ? operand.value : EMPTY)
    case COMPARE_TARGET.lease: {
      const lease = operand?.type === 'lease' ? operand.lease : 0n
      if (kv.lease === lease) return 0
      return kv.lease < lease ? -1 : 1
    }
    default:
      return 0
  }
}
