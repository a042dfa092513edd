/** Sends this server's report to the home servers that it is linked to. */
import type { LoadReport, ReplicaReport, Report, ServedReplica } from '../../protocol/wire/index.ts'
import { hasPartialView, HOME_GROUP, loadTuningOf } from '../member/index.ts'
import type { SpacesContext } from './context.ts'
import { REPORT_EVERY_MS, type ReportCollector } from './reports.ts'

export interface Reporter {
  /** Reports early if the links have changed, since the leader takes them as evidence that a server runs. */
  reportIfLinksChanged(): void
}

export function startReporter(
  { member, home, served }: SpacesContext,
  replicas: () => readonly ServedReplica[],
  collector: Pick<ReportCollector, 'onFrame'>,
  measureLoad: () => LoadReport,
): Reporter {
  const { world, self, options, directory, links, transport, tasks } = member
  let lastReport: Report | undefined
  /** The links at the last report. */
  let reportedLinks = ''

  const linked = () => directory.peers.filter((id) => links.isUp(id, 'control'))
  const send = (measured: Report): void => {
    const up = linked()
    const report = {
      ...measured,
      reached: hasPartialView(member) ? up.filter((id) => directory.roleOf(id) === 'data') : [],
    }
    for (const to of directory.homeServers()) transport.send(to, { type: 'report', report })
    if (directory.roleOf(self) !== 'data') collector.onFrame(self, { type: 'report', report })
    lastReport = measured
    reportedLinks = up.join()
  }
  const measured = (load: LoadReport): Report => {
    const disk = world.diskSpace?.(options.dataDirectory)
    const isKnown =
      disk !== undefined && [disk.freeBytes, disk.sizeBytes].every((n) => Number.isSafeInteger(n) && n >= 0)
    const [freeBytes, totalBytes] = isKnown ? [disk.freeBytes, disk.sizeBytes] : [0, 0]
    const reportOf = ({ space, term, leader, figures }: Omit<ServedReplica, 'name'>): ReplicaReport => ({
      space,
      term,
      leader,
      sizeBytes: figures?.sizeBytes ?? 0,
    })
    const { term, leader } = home.status()
    const own =
      member.homeReplica() === undefined ? [] : [{ space: HOME_GROUP, term, leader, figures: served.homeStatsOf(self) }]
    const usedBytes = member.storage.sizes().inUseBytes + member.listener().blobBytes()
    return { load, freeBytes, totalBytes, usedBytes, reached: [], replicas: [...own, ...replicas()].map(reportOf) }
  }
  tasks.begin({
    name: 'report',
    everyMs: REPORT_EVERY_MS * loadTuningOf(options).timeFactor,
    step(ended) {
      send(measured(measureLoad()))
      ended()
    },
  })
  return {
    reportIfLinksChanged: () =>
      lastReport !== undefined && hasPartialView(member) && linked().join() !== reportedLinks
        ? send(lastReport)
        : undefined,
  }
}
