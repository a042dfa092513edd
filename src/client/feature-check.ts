/** Tells whether the cluster has a feature level, for a client that must know without using the feature. */
import { EMPTY, LEVELS, type GatedFeature } from '../platform/base/index.ts'
import { STATUS_RESPONSE } from '../protocol/etcd/index.ts'
import type { Call } from './rpc/index.ts'

const STATUS = {
  path: '/etcdserverpb.Maintenance/Status',
  message: EMPTY,
  writes: false,
  decode: STATUS_RESPONSE.decode,
} as const

/** A level only rises, so a feature that was found costs no further request. etcd has none. */
export function createFeatureCheck(call: Call): (feature: GatedFeature) => Promise<boolean> {
  let knownLevel = 0
  return async (feature) => {
    if (knownLevel < LEVELS[feature]) {
      const { level = 0 } = await call(STATUS, undefined)
      knownLevel = Math.max(knownLevel, level)
    }
    return knownLevel >= LEVELS[feature]
  }
}
