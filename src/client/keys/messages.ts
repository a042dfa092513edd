/** The parts of etcd's transactions from which optimistic transactions build their commits. */
import { EMPTY } from '../../platform/base/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET, type Compare, type RequestOp } from '../../protocol/etcd/index.ts'

/** Holds if it does for every key of the range. An empty range has the revision 0. */
export function compareOf(
  key: Uint8Array,
  rangeEnd: Uint8Array,
  type: 'mod' | 'create',
  result: number,
  revision: number,
): Compare {
  return { key, rangeEnd, result, target: COMPARE_TARGET[type], operand: { type, revision } }
}

/** With 0, it holds if the key is missing. */
export const hasModRevision = (key: Uint8Array, modRevision: number): Compare =>
  compareOf(key, EMPTY, 'mod', COMPARE_RESULT.equal, modRevision)

export function hasValueWithoutLease(key: Uint8Array, value: Uint8Array): readonly Compare[] {
  const equals = { key, rangeEnd: EMPTY, result: COMPARE_RESULT.equal }
  return [
    { ...equals, target: COMPARE_TARGET.value, operand: { type: 'value', value } },
    { ...equals, target: COMPARE_TARGET.lease, operand: { type: 'lease', lease: 0n } },
  ]
}

/** The base of Skein's own compares, so that they fail safe on a server that skips their field. */
export const neverHolds = ({ key, rangeEnd }: Pick<Compare, 'key' | 'rangeEnd'>): Compare =>
  compareOf(key, rangeEnd, 'mod', COMPARE_RESULT.less, 0)

export const deletion = (key: Uint8Array, rangeEnd: Uint8Array): RequestOp => ({
  type: 'deleteRange',
  deleteRange: { key, rangeEnd, prevKv: false },
})
