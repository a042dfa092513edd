/** The console's home view: health summary, event history, servers and spaces. */
import type { JSX } from 'preact'
import { keepsNoHistory } from '../../src/ops/health/index.ts'
import { useRef } from 'preact/hooks'
import { HOME } from './cluster.ts'
import { EventHistory, useEventHistory } from './event-history.tsx'
import { usePage } from './page.tsx'
import { usePoll } from './poll.ts'
import { Servers } from './servers.tsx'
import { PollResult } from './poll-result.tsx'
import { Spaces } from './spaces.tsx'
import { type Survey, surveyCluster } from './survey.ts'
import { HealthLoading, HealthSummary } from './health-summary.tsx'

/** With more servers than this, the replica placement chart needs the full page width. */
const FEW = 9

export function Overview(): JSX.Element {
  const { cluster } = usePage()
  const last = useRef<Survey | undefined>(undefined)
  const look = async (_client: unknown, _signal: AbortSignal, show: (survey: Survey) => void): Promise<Survey> => {
    const found = await surveyCluster(cluster, last.current, show)
    last.current = found
    return found
  }
  const lately = useEventHistory()
  const survey = usePoll(look, [], { times: 2 })
  return (
    <PollResult of={survey} space={HOME}>
      {(found) => (
        <>
          {found.isWhole ? <HealthSummary health={found.health} known={lately.known} /> : <HealthLoading />}
          <EventHistory
            {...lately}
            tooOld={found.health.standing.asked.filter(keepsNoHistory).map(({ name }) => name)}
          />
          <div class={`columns ${found.servers.length > FEW ? 'many' : 'few'}`}>
            <Spaces survey={found} uptimes={lately.uptimes} cuts={lately.cuts} />
            <Servers survey={found} />
          </div>
        </>
      )}
    </PollResult>
  )
}
