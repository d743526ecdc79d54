<?xml version="1.0" encoding="UTF-8"?>
<clientConfig version="1.1">
  <emailProvider id="{{ domain }}">
    <domain>{{ domain }}</domain>
{% for each in other_domains %}
    <domain>{{ each }}</domain>
{% endfor %}
    <displayName>{{ domain }}</displayName>
    <displayShortName>{{ domain }}</displayShortName>
{% for server in servers %}
{% set element = "incomingServer" if server.protocol == "IMAP" else "outgoingServer" %}
    <{{ element }} type="{{ server.protocol | lower }}">
      <hostname>{{ server.host }}</hostname>
      <port>{{ server.port }}</port>
      <socketType>{{ server.encryption }}</socketType>
      <authentication>password-cleartext</authentication>
      <username>%EMAILADDRESS%</username>
    </{{ element }}>
{% endfor %}
  </emailProvider>
{% for element, type, part in (("addressBook", "carddav", "contacts"), ("calendar", "caldav", "calendars")) if web_url and is_on(part) %}
  <{{ element }} type="{{ type }}">
    <username>%EMAILADDRESS%</username>
    <authentication>http-basic</authentication>
    <serverURL>{{ web_url }}/principals/</serverURL>
  </{{ element }}>
{% endfor %}
</clientConfig>
