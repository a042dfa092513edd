/**
 * The etcd version that this server reports. Clients gate features on it: kube-apiserver requests progress
 * notifications from 3.5.13, and kubeadm requires 3.5.24 or later.
 */
import { LEVELS } from '../../platform/base/index.ts'
import type { Requests } from '../../cluster/member/index.ts'

/** The etcd version reported in `Status`, `/version` and `/metrics`. */
export const ETCD_VERSION = '3.5.33'

/** Servers below this feature level implement the etcd 3.4 API. */
const LEVEL_OF_3_5 = LEVELS.auth

/** The etcd API version that every member supports. */
export function clusterVersion(requests: Pick<Requests, 'commonLevel'>): '3.4' | '3.5' {
  return requests.commonLevel() >= LEVEL_OF_3_5 ? '3.5' : '3.4'
}
