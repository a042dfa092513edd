/** A button for an action of `permissions.ts`: hidden without the permission, and shows the error if it fails. */
import type { ComponentChildren, JSX } from 'preact'
import { useState } from 'preact/hooks'
import { usePage } from './page.tsx'
import { ErrorMessage } from './error-message.tsx'
import { type ActionName, isAllowed } from './permissions.ts'

type Props = {
  /** Omitted if only the servers can check the permission. */
  readonly does?: ActionName
  /** The key that the action writes, checked against the user's key range permissions. */
  readonly at?: Uint8Array
  readonly isOff?: boolean
  readonly class?: string
  readonly run: () => Promise<unknown>
  readonly children: ComponentChildren
}

export function Action({ does, at, isOff = false, run, children, ...rest }: Props): JSX.Element | null {
  const { permissions } = usePage()
  const [isBusy, setBusy] = useState(false)
  const [problem, setProblem] = useState<unknown>()
  if (does !== undefined && !isAllowed(permissions, does, at)) return null
  const begin = async (): Promise<void> => {
    setBusy(true)
    setProblem(undefined)
    await run().catch(setProblem)
    setBusy(false)
  }
  return (
    <>
      <button type="button" disabled={isOff || isBusy} onClick={() => void begin()} {...rest}>
        {children}
      </button>
      {problem !== undefined && <ErrorMessage why={problem} />}
    </>
  )
}
