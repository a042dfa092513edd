/**
 * The etcd version that this server reports. Clients gate features on it: kube-apiserver requests progress
 * notifications from 3.5.13, and kubeadm requires 3.5.24 or later.
 */

/** The etcd version reported in `Status`, `/version` and `/metrics`. */
export const ETCD_VERSION = '3.5.33'

/** The etcd API version that every member supports. */
export const CLUSTER_VERSION = '3.5'
