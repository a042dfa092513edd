/** Gives continuous backup its view of a member. */
import { ok, whenAll, type Done, type Result } from '../../platform/base/index.ts'
import { addressOfUrl } from '../../platform/world/index.ts'
import { HOME_GROUP, type ArchiveSource, type HostedReplicas, type SourceReplica } from '../member/index.ts'
import type { SpacesContext } from './context.ts'

type Context = Pick<SpacesContext, 'member' | 'home'>

export function archiveSourceOf(context: Context, hosted: Pick<HostedReplicas, 'list'>): ArchiveSource {
  const { member, home } = context
  const { storage, identity, levels, groups } = member
  return {
    engine: storage.engine,
    recovered: storage.log.recovered,
    clusterKey: member.options.clusterKey,
    identity: () => identity.current,
    setArchived: (isArchived, done) => identity.change({ isArchived }, done),
    storeId: () => home.clusterIdentity()?.id.toString(16),
    isFounded: () => levels.hasFloor() && identity.current.awaitsFounders !== true,
    replicas() {
      const replicas: SourceReplica[] = [{ group: HOME_GROUP, replica: member.self }]
      for (const { space, copy, isLeaving } of hosted.list)
        if (!isLeaving) replicas.push({ group: space, replica: copy })
      return replicas
    },
    revision: () => groups.all().reduce((highest, { replica }) => Math.max(highest, replica.store.revision), 0),
    isAlone: () => isAlone(context),
    isRemoved: (id) => home.status().membership.removed.has(id),
    isDiskFull: () => storage.isFull() || storage.engine.isDiskFull(),
    catchUp: (deadlineMs, done) => catchUp(context, deadlineMs, done),
  }
}

function isAlone({ member, home }: Context): boolean {
  const { membership, config } = home.status()
  const { bootstrap, joined } = member.identity.current
  // The membership is empty until the first entry is applied.
  if (membership.members.length === 0) return !joined && bootstrap.length === 1
  const ids = [...membership.members.map(({ id }) => id), ...config.voters, ...config.learners]
  return ids.every((id) => id === member.self)
}

function catchUp(context: Context, deadlineMs: number, done: Done<readonly string[]>): void {
  const { member, home } = context
  // The only member has applied whatever it has acknowledged.
  if (isAlone(context)) return done(ok([]))
  const replicas = new Set([home, ...member.groups.all().map(({ replica }) => replica)])
  let outcome: Result<unknown> = ok()
  const oneDone = whenAll(replicas.size, () => {
    const others = member.directory.list().filter(({ id }) => id !== member.self)
    const urls = others.flatMap(({ clientUrls, peerUrls }) => clientUrls[0] ?? peerUrls[0] ?? [])
    done(outcome.ok ? ok(urls.map(addressOfUrl)) : outcome)
  })
  for (const replica of replicas)
    replica.linearizable(deadlineMs, (confirmed) => {
      if (!confirmed.ok) outcome = confirmed
      oneDone()
    })
}
