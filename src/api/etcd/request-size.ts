/**
 * The size limit of a write. Unlike in etcd, a transaction may exceed it by the compares and small operations around
 * one value. Otherwise a value that a put accepted could never be undone, updated by compare-and-swap, or moved to a
 * dead-letter queue.
 */
import { failure, type Failure } from '../../platform/base/index.ts'
import { LIMITS } from '../../cluster/member/index.ts'
import type { TxnRequest } from '../../protocol/etcd/index.ts'

const { maxRequestBytes, maxEnvelopeBytes } = LIMITS

export function checkRequestSize(sizeBytes: number, request: object): Failure | undefined {
  if (sizeBytes <= maxRequestBytes) return undefined
  const valueBytes = 'success' in request ? largestValue(request as TxnRequest) : 0
  if (valueBytes < maxRequestBytes && sizeBytes - valueBytes <= maxEnvelopeBytes) return undefined
  return failure('request-too-large', `the request has ${sizeBytes} bytes, the limit is ${maxRequestBytes}`)
}

function largestValue({ success, failure: otherwise }: TxnRequest): number {
  let largest = 0
  for (const op of [...success, ...otherwise]) {
    if (op.type === 'put') largest = Math.max(largest, op.put.value.length)
    if (op.type === 'txn') largest = Math.max(largest, largestValue(op.txn))
  }
  return largest
}
