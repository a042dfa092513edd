/**
 * Says whether the next rolling restart of a cluster key rotation is safe: it is once all members have the same two
 * keys in the same roles. Servers do not know which key is the newer, so the advice covers both.
 */
import type { ClusterState, ServerProbe } from './cluster-state.ts'
import type { Finding } from './findings.ts'

/** `isComplete`: whether `probes` has every member. */
export function examineKeyRotation(
  { probes }: ClusterState,
  isComplete: boolean,
  line: (words: string) => string,
): readonly Finding[] {
  const { signingKey, acceptedKey } = probes.find(({ status }) => status?.acceptedKey !== undefined)?.status ?? {}
  if (acceptedKey === undefined) return []
  const namesByKeys = new Map<string, string[]>()
  for (const server of probes) {
    const names = namesByKeys.get(describeKeys(server)) ?? []
    names.push(server.name)
    namesByKeys.set(describeKeys(server), names)
  }
  const evidence = Array.from(namesByKeys, ([keys, names]) => `${names.join(', ')}: ${keys}`)

  const reported = probes.flatMap(({ status }) => (status?.signingKey === undefined ? [] : [status]))
  const signingKeys = new Set(reported.map((status) => status.signingKey))
  const rejected = [...signingKeys].find((key) =>
    reported.some((status) => key !== status.signingKey && key !== status.acceptedKey),
  )
  if (rejected !== undefined) {
    const what = `Some servers sign with the cluster key ${rejected}, which others do not accept.`
    const fix = 'A step of the rotation began too early. Undo it, and finish the previous one on every server.'
    return [{ code: 'key-rotation-broken', severity: 'error', what, evidence, fix }]
  }
  // Without a member list, the probes are only the endpoints.
  const areAllKnown = isComplete && probes.every(({ id }) => id !== undefined)
  if (namesByKeys.size > 1 || !areAllKnown) {
    const what = 'The cluster key is being rotated, and the next step is not safe yet.'
    const fix = areAllKnown
      ? 'Finish this step: every member must answer, and have the same keys.'
      : `Examine every member, as a user who may list them: ${line('doctor --all')}`
    return [{ code: 'key-rotation-waiting', severity: 'warning', what, evidence, fix }]
  }
  const what = 'The cluster key is being rotated, and the next step is safe.'
  const fix = `If ${acceptedKey} is the new key, swap the two on each server. If ${signingKey} is, reissue S3 access keys, then drop --accept-cluster-key-file.`
  return [{ code: 'key-rotation-ready', severity: 'warning', what, evidence, fix }]
}

function describeKeys({ status }: ServerProbe): string {
  if (status === undefined) return 'no answer'
  if (status.signingKey === undefined) return 'too old to accept a second key'
  return `signing with ${status.signingKey}, accepting ${status.acceptedKey ?? 'no other key'}`
}
