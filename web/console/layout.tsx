/** The layout around every view: navigation, the current user, and the confirmation dialog. */
import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { SpaceInfo } from '../../src/client/index.ts'
import { type Cluster, HOME } from './cluster.ts'
import { Icon } from './controls.tsx'
import { Login } from './login.tsx'
import { type Page, PageContext, type View } from './page.tsx'
import { usePolledRequest } from './poll.ts'
import { ConfirmDialog, type Confirmation } from './confirm-dialog.tsx'
import { type UserPermissions, readPermissions } from './permissions.ts'
import { hrefOf, readRoute, type Route } from './route.ts'

const SPACES_MS = 10_000
const PERMISSIONS_POLL_MS = 60_000

type Props = { readonly cluster: Cluster; readonly views: readonly View[] }
type OpenQuestion = { readonly question: Confirmation; readonly answer: (isAgreed: boolean) => void }

export function Layout({ cluster, views }: Props): JSX.Element {
  const logins = useLogins(cluster)
  const route = useRoute()
  const [confirmation, setConfirmation] = useState<OpenQuestion>()
  /** The space that requires a login, if any. */
  const [closed, setClosed] = useState<string>()
  useEffect(() => setClosed(undefined), [logins, route])
  useEffect(() => cluster.closeOtherClients(route.space), [route.space])
  const { value: spaces = [], problem } = usePolledRequest(
    async (signal) => {
      // Discover the other members, so that the console can fail over.
      await cluster.findServers()
      return cluster.listSpaces({ signal })
    },
    [logins],
    { everyMs: SPACES_MS },
  )
  const kind = kindOf(spaces, route.space)
  const isShown = ({ name, kinds }: View): boolean =>
    name === route.view && (kinds === undefined || spaces.length === 0 || kinds.includes(kind))
  const view = views.find(isShown) ?? views[0]
  if (view === undefined) throw new Error('the console has no views')
  /** Only strong spaces have users of their own. */
  const permissionsSpace = view.kinds !== undefined && kind === 'strong' ? route.space : HOME
  const permissions = usePermissions(cluster, permissionsSpace, logins, view.kinds !== undefined && kind === 'sharded')
  /** A view rendered before the space's kind and the permissions are known could make the wrong requests. */
  const isKindKnown = route.space === HOME || spaces.length > 0 || problem !== undefined
  const isReady = view.kinds === undefined || (isKindKnown && permissions !== undefined)
  const wantLogin = (space: string): void => setClosed(space === route.space ? permissionsSpace : space)
  useEffect(() => {
    document.title = view.kinds === undefined ? `${view.title} · Skein` : `${view.title} of ${route.space} · Skein`
  }, [view, route.space])
  const isAsking = useRef(false)
  const ask: Page['ask'] = async (question) => {
    // Some confirmations take seconds to prepare. One that replaced an open dialog would get the click meant for it.
    if (isAsking.current) throw new Error('Another dialog was open, so nothing was done. Try again.')
    isAsking.current = true
    return new Promise((resolve) => {
      const response = (isAgreed: boolean): void => {
        isAsking.current = false
        setConfirmation(undefined)
        resolve(isAgreed)
      }
      setConfirmation({ question, answer: response })
    })
  }
  return (
    <PageContext.Provider
      value={{ cluster, logins, route, kind, permissions: permissions ?? [], spaces, ask, wantLogin }}
    >
      <div class="shell">
        <header>
          <div class="sidebar">
            <div class="brand">
              <Icon name="logo" />
              <b>Skein</b>
              <small>{location.host}</small>
            </div>
            <Navigation views={views} view={view} route={route} spaces={spaces} kind={kind} />
            <User cluster={cluster} space={permissionsSpace} />
          </div>
        </header>
        <main key={`${view.name} ${route.space}`}>
          {closed === undefined ? (
            isReady && <view.Show />
          ) : (
            <Login
              key={closed}
              to={closed === HOME ? 'the cluster' : `the space ${closed}`}
              login={async (user) => cluster.login(closed, user)}
            />
          )}
        </main>
      </div>
      {confirmation !== undefined && (
        <ConfirmDialog question={confirmation.question} onDecision={confirmation.answer} />
      )}
    </PageContext.Provider>
  )
}

/** A sharded space is listed once for each shard. */
const nameOf = ({ name, shard }: SpaceInfo): string => shard?.of ?? name
const kindOf = (spaces: readonly SpaceInfo[], name: string): SpaceInfo['kind'] =>
  spaces.find((space) => nameOf(space) === name)?.kind ?? 'strong'

/** Undefined while they are being read. Only root may read the permissions on a sharded space, so nothing is hidden. */
function usePermissions(
  cluster: Cluster,
  space: string,
  logins: number,
  isSharded: boolean,
): UserPermissions | undefined {
  const { value, problem } = usePolledRequest(
    async () => ({ space, logins, rights: await readPermissions(cluster, space) }),
    [logins, space],
    { everyMs: PERMISSIONS_POLL_MS },
  )
  if (isSharded || cluster.userOf(space) === undefined) return 'all'
  // For one render after a change, the poll still has its previous result.
  if (value?.space === space && value.logins === logins) return value.rights
  return problem === undefined ? undefined : []
}

type NavigationProps = {
  readonly views: readonly View[]
  readonly view: View
  readonly route: Route
  readonly spaces: readonly SpaceInfo[]
  readonly kind: SpaceInfo['kind']
}

function Navigation({ views, view, route, spaces, kind }: NavigationProps): JSX.Element {
  const link = ({ name, title, kinds }: View): JSX.Element => (
    <a
      key={name}
      href={hrefOf({ view: name, ...(kinds !== undefined && { space: route.space }) })}
      aria-current={name === view.name ? 'page' : undefined}
    >
      <Icon name={name} />
      {title}
    </a>
  )
  const choose = (space: string): void => {
    const chosen = kindOf(spaces, space)
    const fits = (one: View): boolean => one.kinds?.includes(chosen) === true
    const next = fits(view) ? view : views.find(fits)
    location.hash = hrefOf({ view: next?.name ?? '', space })
  }
  const names = new Set([...spaces.map(nameOf), route.space])
  return (
    <nav aria-label="Views">
      {views.filter(({ kinds }) => kinds === undefined).map(link)}
      <label>
        Space
        <select value={route.space} onChange={({ currentTarget }) => choose(currentTarget.value)}>
          {[...names].map((name) => (
            <option key={name}>{name}</option>
          ))}
        </select>
      </label>
      {views.filter(({ kinds }) => kinds?.includes(kind)).map(link)}
    </nav>
  )
}

function User({ cluster, space }: { readonly cluster: Cluster; readonly space: string }): JSX.Element | null {
  const name = cluster.userOf(space)
  if (name === undefined) return null
  return (
    <button type="button" class="quiet" onClick={() => void cluster.login(space)}>
      Log {name} out
    </button>
  )
}

function useLogins(cluster: Cluster): number {
  const [{ logins }, setState] = useState({ logins: 0 })
  const count = (isLogin: boolean): void => setState((last) => ({ logins: last.logins + (isLogin ? 1 : 0) }))
  // Re-render whenever clients are replaced, so that handlers use the new ones.
  useEffect(() => cluster.onChange(count), [cluster])
  return logins
}

/** Returns the current route. Cluster-wide views have no space in their URL, so the last one is kept. */
function useRoute(): Route {
  const [route, setRoute] = useState(() => withSpace(readRoute(location.hash), HOME))
  useEffect(() => {
    const read = (): void => setRoute((last) => withSpace(readRoute(location.hash), last.space))
    addEventListener('hashchange', read)
    return () => removeEventListener('hashchange', read)
  }, [])
  return route
}

function withSpace(route: Route, space: string): Route {
  return route.space === '' ? { ...route, space } : route
}
