<?xml version="1.0" encoding="utf-8"?>
<Autodiscover xmlns="http://schemas.microsoft.com/exchange/autodiscover/responseschema/2006">
  <Response xmlns="http://schemas.microsoft.com/exchange/autodiscover/outlook/responseschema/2006a">
    <User>
      <DisplayName>{{ address }}</DisplayName>
    </User>
    <Account>
      <AccountType>email</AccountType>
      <Action>settings</Action>
{% for server in servers %}
      <Protocol>
        <Type>{{ server.protocol }}</Type>
        <Server>{{ server.host }}</Server>
        <Port>{{ server.port }}</Port>
        <LoginName>{{ address }}</LoginName>
        <DomainRequired>off</DomainRequired>
        <SPA>off</SPA>
        <SSL>{{ "off" if server.encryption == "plain" else "on" }}</SSL>
        <Encryption>{{ {"SSL": "SSL", "STARTTLS": "TLS", "plain": "None"}[server.encryption] }}</Encryption>
        <AuthRequired>on</AuthRequired>
      </Protocol>
{% endfor %}
    </Account>
  </Response>
</Autodiscover>
