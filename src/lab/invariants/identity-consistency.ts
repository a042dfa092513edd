/**
 * Invariant: a server's identity file matches what it knows of itself and its peers. Otherwise, after a restart, it
 * could accept an impostor as a member or rejoin after its removal.
 */
import type { SimServer } from '../cluster.ts'
import { FILE, identityOf } from './identity-file.ts'

/** Returns violations in a running server's identity file. All `members` must have connected to each other before. */
export function checkIdentityFile(server: SimServer, members: readonly SimServer[]): readonly string[] {
  const identity = identityOf(server)
  if (identity === undefined) return [`identity: ${server.name} runs, and has no ${FILE}`]
  const { member, founded, joined, isData, peers } = identity
  const problems: string[] = []
  if (!founded && isData !== true)
    problems.push(`identity: ${server.name} participates, but its ${FILE} does not record that`)
  if (server.running !== undefined && server.running.memberId.toString(16) !== member)
    problems.push(`identity: ${server.name} is not the member ${member} that its ${FILE} names`)
  for (const other of members) {
    const own = other === server ? undefined : identityOf(other)
    if (own === undefined || (peers[own.member] === undefined && (joined || own.joined))) continue
    if (peers[own.member] !== own.instance)
      problems.push(
        `identity: ${server.name} has ${peers[own.member]} on disk for ${other.name}, whose instance is ${own.instance}`,
      )
  }
  return problems
}

/** Checks that a server that learned of its removal has persisted that in its identity file. */
export function checkRemovalPersisted(server: SimServer): readonly string[] {
  const identity = identityOf(server)
  if (identity === undefined || identity.removed || identity.lostDisk) return []
  return [`identity: ${server.name} has stopped because it was removed, but its ${FILE} does not record that`]
}
