/** Applies the saved theme before the first paint. The default is the system theme. */
'use strict';
{
  const savedTheme = localStorage.getItem('theme');
  if (savedTheme !== null) document.documentElement.dataset['theme'] = savedTheme;
}
