/** The context of every view: the cluster, the current route and the confirmation dialog. */
import { createContext, type JSX } from 'preact'
import { useContext } from 'preact/hooks'
import type { AdminClient, SpaceInfo } from '../../src/client/index.ts'
import type { Cluster } from './cluster.ts'
import type { Confirmation } from './confirm-dialog.tsx'
import type { IconName } from './controls.tsx'
import type { UserPermissions } from './permissions.ts'
import type { Route } from './route.ts'

export type Page = {
  readonly cluster: Cluster
  /** Counts logins and logouts, so that polls rerun when permissions change. */
  readonly logins: number
  readonly route: Route
  /** The kind of the current space. */
  readonly kind: SpaceInfo['kind']
  /** The user's permissions in the current space, or in the cluster for a cluster-wide view. */
  readonly permissions: UserPermissions
  /** All spaces, as last listed. */
  readonly spaces: readonly SpaceInfo[]
  /** Replaces the view with a login form for this space. */
  readonly wantLogin: (space: string) => void
  /** Opens a confirmation dialog and resolves with true if the user confirms. Rejects if one is already open. */
  readonly ask: (question: Confirmation) => Promise<boolean>
}

/** One entry of the navigation. */
export type View = {
  /** The view's name in the URL fragment, and its icon. */
  readonly name: IconName
  readonly title: string
  /** The kinds of space that have this view. Omitted for cluster-wide views. */
  readonly kinds?: readonly SpaceInfo['kind'][]
  readonly Show: () => JSX.Element
}

export const PageContext = createContext<Page | undefined>(undefined)

export function usePage(): Page {
  const page = useContext(PageContext)
  if (page === undefined) throw new Error('a view is shown outside of the frame')
  return page
}

/** The current space's client, which changes after a failover. */
export function useClient(): AdminClient {
  const { cluster, route } = usePage()
  return cluster.client(route.space)
}
