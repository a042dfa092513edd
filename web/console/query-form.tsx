/** The filters and the page links of a query, which are kept in the route. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { usePage } from './page.tsx'
import { hrefOf, type Route } from './route.ts'

export type QueryField = {
  /** Its name in the route's `query`. */
  readonly name: string
  readonly label: string
  readonly placeholder: string
  /** Its value while the route has none. */
  readonly initial?: string
}

/** A change of the query returns to its first page. */
export const hrefWith = (route: Route, changes: Route['query']): string =>
  hrefOf({ ...route, query: { ...route.query, after: '', ...changes } })

export function QueryForm({ fields }: { readonly fields: readonly QueryField[] }): JSX.Element {
  const { query } = usePage().route
  const values = Object.fromEntries(fields.map(({ name, initial = '' }) => [name, query?.[name] ?? initial]))
  return <Inputs key={JSON.stringify(values)} fields={fields} values={values} />
}

type InputsProps = { readonly fields: readonly QueryField[]; readonly values: Readonly<Record<string, string>> }

function Inputs({ fields, values }: InputsProps): JSX.Element {
  const { route } = usePage()
  const [typed, setTyped] = useState(values)
  return (
    <form
      class="search"
      onSubmit={(event) => {
        event.preventDefault()
        location.hash = hrefWith(route, typed)
      }}
    >
      {fields.map(({ name, label, placeholder }) => (
        <input
          key={name}
          type="search"
          aria-label={label}
          placeholder={placeholder}
          value={typed[name]}
          onInput={({ currentTarget: { value } }) => setTyped((last) => ({ ...last, [name]: value }))}
        />
      ))}
      <button>Query</button>
    </form>
  )
}

export function PageLinks({ next }: { readonly next: string | undefined }): JSX.Element {
  const { route } = usePage()
  const button = (title: string, after: string): JSX.Element => (
    <button type="button" class="more" onClick={() => location.assign(hrefWith(route, { after }))}>
      {title}
    </button>
  )
  return (
    <>
      {route.query?.['after'] !== undefined && button('First page', '')}
      {next !== undefined && button('Next page', next)}
    </>
  )
}
