/** Small controls that several views share. */
import type { ComponentChildren, JSX } from 'preact'

export type Tone = 'good' | 'warn' | 'bad' | 'info' | 'neutral'

export function Badge({ tone, children }: { readonly tone: Tone; readonly children: ComponentChildren }): JSX.Element {
  return <span class={`badge ${tone}`}>{children}</span>
}

type SegmentedProps<T> = {
  readonly label: string
  readonly options: readonly T[]
  readonly chosen: T
  readonly onChoose: (option: T) => void
}

/** A row of buttons of which one is pressed. */
export function Segmented<T extends { readonly name: string }>({
  label,
  options,
  chosen,
  onChoose,
}: SegmentedProps<T>): JSX.Element {
  return (
    <div class="segmented" role="group" aria-label={label}>
      {options.map((option) => (
        <button key={option.name} type="button" aria-pressed={option === chosen} onClick={() => onChoose(option)}>
          {option.name}
        </button>
      ))}
    </div>
  )
}

type Crumb = { readonly name: string; readonly href: string }

/** Links to the pages above this one. Names must already be escaped. */
export function Breadcrumbs({
  parents,
  here,
}: {
  readonly parents: readonly Crumb[]
  readonly here: string
}): JSX.Element {
  return (
    <nav class="crumbs" aria-label="Breadcrumbs">
      {parents.map(({ name, href }) => (
        <a key={href} href={href}>
          <bdi>{name}</bdi>
        </a>
      ))}
      <h1>
        <bdi>{here}</bdi>
      </h1>
    </nav>
  )
}

/** Outlines on a grid of 16 by 16. */
const ICONS = {
  overview: 'M1.5 8.5h3l2-5.5 3 10 2-4.5h3',
  files: 'M2.5 4.5 8 2l5.5 2.5v7L8 14l-5.5-2.5zM2.5 4.5 8 7l5.5-2.5M8 7v7',
  data: 'M5 13.5a3 3 0 1 1 0-6 3 3 0 0 1 0 6M7.2 8.3 13 2.5M11 4.5l2 2',
  history: 'M8 14A6 6 0 1 1 8 2a6 6 0 0 1 0 12M8 5v3.2l2.2 1.3',
  queues: 'M2.5 4h11M2.5 8h11M2.5 12h6',
  tables: 'M2.5 3h11v10h-11zM2.5 6.5h11M6.5 3v10',
  indexes: 'M2.5 4h11M2.5 8h7.5M2.5 12h4',
  locks: 'M3.5 7.5h9v6h-9zM5.5 7.5V5a2.5 2.5 0 0 1 5 0v2.5',
  values: 'M4 2v3c0 3 4 2 4 5v4M12 2v3c0 3-4 2-4 5',
  changes: 'M9 1.5 3.5 9H8l-1 5.5L12.5 7H8z',
  folder: 'M2 3.5h4.5L8 5.5h6v7H2z',
  object: 'M4 2h5l3 3v9H4zM9 2v3h3',
  good: 'M4 8.5l2.7 2.7L12 5.5',
  alert: 'M8 4v5M8 12h0',
  logo: 'M2 4.5c4 0 8 7 12 7M2 8h12M2 11.5c4 0 8-7 12-7',
} as const
export type IconName = keyof typeof ICONS

export function Icon({ name }: { readonly name: IconName }): JSX.Element {
  return (
    <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
      <path d={ICONS[name]} />
    </svg>
  )
}
